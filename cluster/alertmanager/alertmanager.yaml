# Who hears of what: by the grade that each alarm has from cluster/prometheus/rollcall.rules.yaml.
# Write your own addresses where `example` stands, and the secrets into the files that are named.
global:
  smtp_smarthost: mail.example.com:587
  smtp_from: rollcall@example.com
  smtp_auth_username: rollcall@example.com
  smtp_auth_password_file: /etc/alertmanager/secrets/smtp-password
  # https://hooks.slack.com/services/…
  slack_api_url_file: /etc/alertmanager/secrets/slack-url

route:
  receiver: desk
  group_by: [alertname, cluster, service]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 1d
  routes:
    # A page repeats until somebody has taken it; a pager service stops that by itself.
    - matchers: [severity = page]
      receiver: pager
      group_wait: 0s
      repeat_interval: 15m
    - matchers: [severity = ticket]
      receiver: desk
    - matchers: [severity = info]
      receiver: board
    # Whoever is called must raise the alarm when no call comes: healthchecks.io, Dead Man's Snitch, a cron job elsewhere.
    - matchers: [severity = watchdog]
      receiver: heartbeat
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 1m

# What follows from a larger trouble is not told beside it.
inhibit_rules:
  - source_matchers: [alertname = RollcallNoQuorum]
    target_matchers: [alertname =~ "Rollcall.+", severity =~ "ticket|info"]
    equal: [cluster]
  - source_matchers: [alertname = RollcallServiceDown]
    target_matchers: [alertname =~ "RollcallService(Short|Suspect)"]
    equal: [cluster, service]

receivers:
  - name: pager
    webhook_configs:
      - url: https://pager.example.com/rollcall
    slack_configs:
      - &slack
        channel: '#alarms'
        send_resolved: true
        title: '{{ if eq .Status "resolved" }}Over: {{ end }}{{ (index .Alerts 0).Annotations.summary }}'
        text: |-
          {{ range .Alerts }}{{ .Annotations.description }}
          *Does it hurt users?* {{ .Annotations.hurts_users }}
          *Must somebody act now?* {{ .Annotations.act_now }}
          *First step:* {{ .Annotations.first_step }}
          {{ .Annotations.runbook }}
          {{ end }}
  - name: desk
    email_configs:
      - to: operators@example.com
        send_resolved: true
        headers:
          Subject: '{{ if eq .Status "resolved" }}Over: {{ end }}{{ (index .Alerts 0).Annotations.summary }}'
        text: |-
          {{ range .Alerts }}{{ .Annotations.description }}

          Does it hurt users? {{ .Annotations.hurts_users }}
          Must somebody act now? {{ .Annotations.act_now }}
          First step: {{ .Annotations.first_step }}
          More: {{ .Annotations.runbook }}

          {{ end }}
  - name: board
    slack_configs:
      - <<: *slack
        channel: '#rollcall'
  - name: heartbeat
    webhook_configs:
      - url: https://heartbeat.example.com/rollcall
        send_resolved: false
