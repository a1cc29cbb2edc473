# Configures the OpenTelemetry Collector to scrape the members and export their metrics to
# CloudWatch over OTLP. It requires a distribution with these components, such as `otelcol-contrib`,
# AWS_REGION, and credentials that can publish metrics.
receivers:
  prometheus:
    config:
      scrape_configs:
        - job_name: rollcall
          # Matches CloudWatch's resolution. Each additional data point is billed.
          scrape_interval: 60s
          static_configs:
            - targets: [r1:8657, r2:8657, r3:8657]
          # Keeps only the metrics that the alerts need, because CloudWatch bills per metric.
          metric_relabel_configs:
            - source_labels: [__name__]
              action: keep
              regex: >-
                rollcall_(failure_tolerance|members_missing|overloaded|expiry_postponed_seconds_total|services_unhealthy|service_health|rollout|split_(weight|share)_percent|region_(failover|link_up)|resource_(used|limit)|host_problems|group_unserved_keys|agent_problem|service_(expected|up)_instances|service_calls_total|service_call_seconds(_bucket|_sum|_count)?|instances|departures_total|subscribers|raft_term|digest_mismatches_total|connections(_limit)?|(pending|storage)_bytes(_limit)?|process_(open_fds|max_fds|cpu_seconds_total|start_time_seconds)|disk_free_bytes|log_fsync_max_seconds|certificate_(expiry_seconds|refused)|access_tokens_expiring|backup_(age|interval)_seconds)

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
