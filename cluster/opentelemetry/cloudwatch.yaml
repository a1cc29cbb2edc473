# The OpenTelemetry collector reads the members' metrics and gives them to CloudWatch, which takes OTLP. It needs a build with
# the parts named here, as `otelcol-contrib` is, AWS_REGION, and credentials that may send metrics there.
receivers:
  prometheus:
    config:
      scrape_configs:
        - job_name: rollcall
          # As fine as CloudWatch shows it, and each point costs.
          scrape_interval: 60s
          static_configs:
            - targets: [r1:8657, r2:8657, r3:8657]
          # What the alarms need. CloudWatch bills by the metric.
          metric_relabel_configs:
            - source_labels: [__name__]
              action: keep
              regex: >-
                rollcall_(failure_tolerance|members_missing|services_unhealthy|service_health|service_(expected|up)_instances|service_calls_total|service_call_seconds(_bucket|_sum|_count)?|instances|departures_total|callers|raft_term|digest_mismatches_total|connections(_limit)?|pending_bytes(_limit)?|process_(open_fds|max_fds|cpu_seconds_total|start_time_seconds)|disk_free_bytes|log_fsync_max_seconds|certificate_(expiry_seconds|refused)|access_tokens_expiring|backup_(age|interval)_seconds)

processors:
  batch:
    send_batch_size: 200
    timeout: 10s

extensions:
  sigv4auth:
    service: monitoring
    region: ${env:AWS_REGION}

exporters:
  otlphttp:
    metrics_endpoint: https://monitoring.${env:AWS_REGION}.amazonaws.com/v1/metrics
    auth:
      authenticator: sigv4auth

service:
  extensions: [sigv4auth]
  pipelines:
    metrics:
      receivers: [prometheus]
      processors: [batch]
      exporters: [otlphttp]
