# The OpenTelemetry collector takes warnings and errors out of the members' logs and gives them to whatever takes OTLP: Sentry,
# Grafana, Honeycomb and others. `event` names what happened, and stays the same from version to version (docs/operations/diagnosis.md).
# It needs a build with the parts named here, as `otelcol-contrib` is, and runs on each machine that has a member.
receivers:
  # Of systemd. In containers `filelog` and its operator `container` take the place of it, and what follows stays.
  journald:
    units: [rollcall.service]
    operators:
      # What is no JSON is for people who start a member by hand.
      - type: json_parser
        parse_from: body.MESSAGE
        on_error: drop_quiet
        severity:
          parse_from: attributes.level
        timestamp:
          parse_from: attributes.time
          layout_type: gotime
          layout: '2006-01-02T15:04:05.999Z'
      - type: filter
        expr: attributes.level in ["debug", "info"]
      - type: move
        from: attributes.msg
        to: body

processors:
  batch:
    timeout: 1s

exporters:
  otlphttp:
    # Sentry shows its own with a project's client keys, and wants `headers: { x-sentry-auth: 'sentry sentry_key=KEY' }`.
    logs_endpoint: ${env:OTLP_LOGS_ENDPOINT}

service:
  pipelines:
    logs:
      receivers: [journald]
      processors: [batch]
      exporters: [otlphttp]
