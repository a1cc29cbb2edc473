# Configures the OpenTelemetry Collector to export warnings and errors from the members' logs to an
# OTLP backend, such as Sentry, Grafana or Honeycomb. The `event` attribute is stable across
# versions; see docs/reference/log-events.md. Run a distribution with these components, such as
# `otelcol-contrib`, on every member's machine.
receivers:
  # Reads the systemd journal. For containers, replace this receiver with `filelog` and its
  # `container` operator, and keep the remaining steps.
  journald:
    units: [rollcall.service]
    operators:
      # Lines that are not JSON are meant for interactive use.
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
    # Sentry lists its endpoint with the project's client keys. It also requires:
    #   headers: { x-sentry-auth: 'sentry sentry_key=KEY' }
    logs_endpoint: ${env:OTLP_LOGS_ENDPOINT}

service:
  pipelines:
    logs:
      receivers: [journald]
      processors: [batch]
      exporters: [otlphttp]
