# Routes alerts by the severity that cluster/prometheus/rollcall.rules.yaml assigns. Replace the
# `example` addresses with your own, and store the secrets in the files named below.
global:
  smtp_smarthost: mail.example.com:587
  smtp_from: rollcall@example.com
  smtp_auth_username: rollcall@example.com
  smtp_auth_password_file: /etc/alertmanager/secrets/smtp-password
  # This file contains the webhook URL: https://hooks.slack.com/services/…
  slack_api_url_file: /etc/alertmanager/secrets/slack-url

route:
  receiver: desk
  group_by: [alertname, cluster, service]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 1d
  routes:
    # A page repeats until it is acknowledged. The paging service suppresses repeats after that.
    - matchers: [severity = page]
      receiver: pager
      group_wait: 0s
      repeat_interval: 15m
    - matchers: [severity = ticket]
      receiver: desk
    - matchers: [severity = info]
      receiver: board
    # The receiver must alert when notifications stop. Use healthchecks.io, Dead Man's Snitch or an
    # external cron job.
    - matchers: [severity = watchdog]
      receiver: heartbeat
      group_wait: 0s
      group_interval: 1m
      # With an equal interval, Alertmanager sends only every second notification.
      repeat_interval: 50s

# Suppresses alerts that are symptoms of a more severe alert.
inhibit_rules:
  - source_matchers: [alertname = RollcallNoQuorum]
    target_matchers: [alertname =~ "Rollcall.+", severity =~ "ticket|info"]
    equal: [cluster]
  - source_matchers: [alertname = RollcallServiceDown]
    target_matchers: [alertname =~ "RollcallServiceBelowExpected|RollcallServiceSuspect|RollcallServiceHighErrorRate"]
    equal: [cluster, service]

receivers:
  - name: pager
    webhook_configs:
      - url: https://pager.example.com/rollcall
    slack_configs:
      - &slack
        channel: '#alerts'
        send_resolved: true
        title: '{{ if eq .Status "resolved" }}Resolved: {{ end }}{{ (index .Alerts 0).Annotations.summary }}'
        text: |-
          {{ range .Alerts }}{{ .Annotations.description }}
          *Are users affected?* {{ .Annotations.hurts_users }}
          *Is immediate action required?* {{ .Annotations.act_now }}
          *First step:* {{ .Annotations.first_step }}
          {{ .Annotations.runbook }}
          {{ end }}
  - name: desk
    email_configs:
      - to: operators@example.com
        send_resolved: true
        headers:
          Subject: '{{ if eq .Status "resolved" }}Resolved: {{ end }}{{ (index .Alerts 0).Annotations.summary }}'
        text: |-
          {{ range .Alerts }}{{ .Annotations.description }}

          Are users affected? {{ .Annotations.hurts_users }}
          Is immediate action required? {{ .Annotations.act_now }}
          First step: {{ .Annotations.first_step }}
          Runbook: {{ .Annotations.runbook }}

          {{ end }}
  - name: board
    slack_configs:
      - <<: *slack
        channel: '#rollcall'
  - name: heartbeat
    webhook_configs:
      - url: https://heartbeat.example.com/rollcall
        send_resolved: false
