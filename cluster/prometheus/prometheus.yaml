# The Prometheus configuration for compose.yaml. Elsewhere, set your own targets. With TLS, add
# `scheme: https` and `ca_file`. With access control, add a token; see "Health checks and metrics"
# in docs/operations/access-control.md.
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
  # Scrapes the node exporter on port 9100, once for each machine that runs a member or an instance.
  - job_name: node
    static_configs:
      - targets: [node-exporter:9100]
    # Discovers the machines from the members. Use one name for all members, because with one URL
    # per member Prometheus would keep the last targets of a failed member. Without a token or TLS,
    # list that name in --allowed-hosts.
    http_sd_configs:
      - url: http://members:8657/api/v1/prometheus
        refresh_interval: 30s
    relabel_configs:
      - source_labels: [__address__]
        regex: (.+):\d+
        target_label: __address__
        replacement: $1:9100
  # Add your callers that use `rollcall/metrics` (see docs/guides/balancing.md), so that the
  # dashboards show which of them have failing calls.
  - job_name: callers
    static_configs:
      - targets: []
  # Add the --metrics-listen address of each agent. Only there can an agent that the cluster has
  # never accepted report that.
  - job_name: agents
    static_configs:
      - targets: []
        labels:
          cluster: rollcall
