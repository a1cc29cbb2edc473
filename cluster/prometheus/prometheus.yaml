# For compose.yaml. Elsewhere: your own targets; with certificates `scheme: https` and their `ca_file`; once rules are enforced
# a token as well (docs/operations/access-control.md, "Without a role").
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rollcall.rules.yaml

alerting:
  alertmanagers:
    - static_configs:
        - targets: [alertmanager:9093]

scrape_configs:
  - job_name: rollcall
    static_configs:
      - targets: [r1:8657, r2:8657, r3:8657]
        labels:
          cluster: rollcall
  # The machines below members and services, each once: prometheus-node-exporter at port 9100 of all.
  - job_name: node
    static_configs:
      - targets: [node-exporter:9100]
    # Members say where servers are. One name for all members: a URL for each would keep what a dead one said last.
    # Without a token or TLS, members need that name in --allowed-hosts.
    http_sd_configs:
      - url: http://members:8657/api/v1/prometheus
        refresh_interval: 30s
    relabel_configs:
      - source_labels: [__address__]
        regex: (.+):\d+
        target_label: __address__
        replacement: $1:9100
  # Callers that use `rollcall/metrics` (docs/guides/balancing.md): add yours, and the dashboards show which of them fail.
  - job_name: callers
    static_configs:
      - targets: []
