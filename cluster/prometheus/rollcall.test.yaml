# Tests when each alert fires and when it does not. Run `promtool test rules rollcall.test.yaml`.
rule_files:
  - rollcall.rules.yaml

evaluation_interval: 15s

tests:
  - name: only the watchdog fires for a healthy cluster and a service at its expected size
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="healthy", reason="ok"}', values: '1x120' }
      - { series: 'up{job="rollcall", instance="r1"}', values: '1x120' }
      - { series: 'up{job="rollcall", instance="r2"}', values: '1x120' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x120' }
      - { series: 'rollcall_service_expected_instances{job="rollcall", instance="r1", service="web"}', values: '10x120' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="web", state="UP"}', values: '10x120' }
      - { series: 'rollcall_subscribers{job="rollcall", instance="r1", state="current"}', values: '40x120' }
      - { series: 'rollcall_subscribers{job="rollcall", instance="r1", state="behind"}', values: '0x120' }
      - { series: 'rollcall_connections{job="rollcall", instance="r1"}', values: '790x120' }
      - { series: 'rollcall_connections_limit{job="rollcall", instance="r1"}', values: '1000x120' }
      - { series: 'rollcall_digest_mismatches_total{job="rollcall", instance="r1"}', values: '0x120' }
      - { series: 'rollcall_certificate_expiry_seconds{job="rollcall", instance="r1"}', values: '1300000x120' }
      - { series: 'rollcall_certificate_refused{job="rollcall", instance="r1"}', values: '0x120' }
      - { series: 'rollcall_backup_age_seconds{job="rollcall", instance="r1"}', values: '3600x120' }
      - { series: 'rollcall_backup_interval_seconds{job="rollcall", instance="r1"}', values: '3600x120' }
      - { series: 'rollcall_raft_term{job="rollcall", instance="r1"}', values: '7x120' }
    promql_expr_test:
      - &quiet
        eval_time: 30m
        expr: ALERTS{severity!="watchdog"}
      - eval_time: 1m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallWatchdog", alertstate="firing", severity="watchdog"}', value: 1 }

  - name: RollcallNoQuorum fires when every member reports a lost quorum, and resolves when it is restored
    interval: 15s
    input_series:
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x3 -1x19 1x10' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '1x3 -1x19 1x10' }
    promql_expr_test:
      - &no-quorum
        eval_time: 2m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallNoQuorum", alertstate="firing", severity="page"}', value: 1 }
      - { eval_time: 8m, expr: 'ALERTS{severity!="watchdog"}' }

  - name: RollcallNoQuorum fires when no member can be scraped
    interval: 15s
    input_series:
      - { series: 'up{job="rollcall", instance="r1"}', values: '0x20' }
      - { series: 'up{job="rollcall", instance="r2"}', values: '0x20' }
    promql_expr_test: [*no-quorum]

  - name: RollcallNoQuorum fires when all targets have disappeared, as those of deleted pods do
    interval: 15s
    input_series:
      - { series: 'up{job="rollcall", instance="r1"}', values: '1x2 stale' }
      - { series: 'up{job="rollcall", instance="r2"}', values: '1x2 stale' }
    promql_expr_test: [*no-quorum]

  - name: RollcallNoQuorum does not fire when only one member has lost contact with the quorum
    interval: 15s
    input_series:
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x120' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '-1x120' }
    promql_expr_test: [*quiet]

  - name: RollcallServiceDown fires when most instances are missing, and keeps firing when the last one goes
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="most_missing"}', values: '_x4 1x15 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="none_up"}', values: '_x20 1x24 stale' }
    promql_expr_test:
      - { eval_time: 90s, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 3m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceDown", alertstate="firing", service="web", severity="page"}', value: 1 }
      - eval_time: 5m15s
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceDown", alertstate="firing", service="web", severity="page"}', value: 1 }
      - { eval_time: 13m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallServiceDown fires for a crash loop without flapping, but not for two restarts
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="none_up"}', values: '1 1 stale 1 1 stale 1 1 stale 1 1 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="crash_loop"}', values: '_x8 1 stale _ 1x20 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="db", status="down", reason="none_up"}', values: '_x11 1 1 stale _x9 1 1 stale' }
    promql_expr_test:
      - { eval_time: 2m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 3m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples: &down
          - { labels: 'ALERTS{alertname="RollcallServiceDown", alertstate="firing", service="web", severity="page"}', value: 1 }
      - { eval_time: 7m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}', exp_samples: *down }
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallServiceDown fires for instances that never finish starting, but not for a drain
    interval: 1m
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="not_ready"}', values: '1x9 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="start_stuck"}', values: '_x10 1x20' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="drained", status="down", reason="not_ready"}', values: '1x30' }
    promql_expr_test:
      - { eval_time: 9m, expr: 'ALERTS{severity="page"}' }
      - { eval_time: 12m, expr: 'ALERTS{severity="page"}', exp_samples: *down }

  - name: RollcallServiceDown fires when a service without an expected size loses all instances
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="none_up"}', values: '_x21 1x40' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="web", state="UP"}', values: '200x20 stale' }
      - { series: 'rollcall_departures_total{job="rollcall", instance="r1", service="web", reason="expired"}', values: '_x20 200x40' }
    promql_expr_test:
      - eval_time: 7m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceDown", alertstate="firing", service="web", severity="page"}', value: 1 }

  - name: RollcallServiceDown and RollcallServiceSuspect fire while a service has only suspects
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="only_suspects"}', values: '_x20 1x20 stale' }
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceDown", alertstate="firing", service="web", severity="page"}', value: 1 }
          - { labels: 'ALERTS{alertname="RollcallServiceSuspect", alertstate="firing", service="web", severity="ticket"}', value: 1 }
      - { eval_time: 13m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: only RollcallServiceSuspect fires while suspects are served alongside healthy instances
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="suspects"}', values: '1x20' }
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceSuspect", alertstate="firing", service="web", severity="ticket"}', value: 1 }

  - name: RollcallServiceSuspect does not fire during the minute after a restore
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="only_suspects"}', values: '1x5 stale' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="web", state="SUSPECT"}', values: '9x5 stale' }
    promql_expr_test:
      - { eval_time: 2m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallServiceNoPrimary and RollcallServicePrimaryConflict fire, but not during a failover
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="db", status="down", reason="no_primary"}', values: '1x40' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="cache", status="degraded", reason="primary_conflict"}', values: '1x40' }
    promql_expr_test:
      - { eval_time: 1m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 4m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceNoPrimary", alertstate="firing", service="db", severity="page"}', value: 1 }
          - { labels: 'ALERTS{alertname="RollcallServicePrimaryConflict", alertstate="firing", service="cache", severity="ticket"}', value: 1 }

  - name: RollcallServiceFailedOver and RollcallRegionLinkDown fire, but not for a brief change or a partitioned member
    interval: 15s
    input_series:
      - { series: 'rollcall_region_failover{job="rollcall", instance="r1", service="web", remote_region="west"}', values: '1x40' }
      - { series: 'rollcall_region_failover{job="rollcall", instance="r1", service="api", remote_region="west"}', values: '1x4 stale' }
      - { series: 'rollcall_region_failover{job="rollcall", instance="r2", service="db", remote_region="west"}', values: '1x40' }
      - { series: 'rollcall_region_link_up{job="rollcall", instance="r1", remote_region="west"}', values: '0x4 1x35' }
      - { series: 'rollcall_region_link_up{job="rollcall", instance="r1", remote_region="south"}', values: '0x40' }
      - { series: 'rollcall_region_link_up{job="rollcall", instance="r2", remote_region="south"}', values: '1x40' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x40' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '-1x40' }
    promql_expr_test:
      - { eval_time: 1m30s, expr: 'ALERTS{alertstate="firing", alertname=~".*(FailedOver|LinkDown)"}' }
      - eval_time: 7m
        expr: ALERTS{alertstate="firing", alertname=~".*(FailedOver|LinkDown)"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceFailedOver", alertstate="firing", service="web", severity="page"}', value: 1 }
          - { labels: 'ALERTS{alertname="RollcallRegionLinkDown", alertstate="firing", remote_region="south", severity="ticket"}', value: 1 }

  - name: RollcallServiceVersionShortage fires although a more severe reason interrupts it, but not for a brief shortage
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="version_shortage"}', values: '1x5 stale _x2 1x12 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="most_missing"}', values: '_x6 1x2 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="api", status="degraded", reason="version_shortage"}', values: '1x2 stale' }
    promql_expr_test:
      - { eval_time: 45s, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 3m15s
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceVersionShortage", alertstate="firing", service="web", severity="page"}', value: 1 }
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallRolloutHeld fires only for a held rollout, and ignores a partitioned member
    interval: 15s
    input_series:
      - { series: 'rollcall_rollout{job="rollcall", instance="r1", service="web", version="version=8", phase="held"}', values: '1x20 stale' }
      - { series: 'rollcall_rollout{job="rollcall", instance="r1", service="api", version="version=8", phase="waiting"}', values: '1x40' }
      - { series: 'rollcall_rollout{job="rollcall", instance="r1", service="db", version="version=8", phase="paused"}', values: '1x40' }
      - { series: 'rollcall_rollout{job="rollcall", instance="r2", service="cache", version="version=8", phase="held"}', values: '1x40' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x40' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '-1x40' }
    promql_expr_test:
      - { eval_time: 45s, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 3m15s
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallRolloutHeld", alertstate="firing", service="web", version="version=8", severity="ticket"}', value: 1 }
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallCanaryAboveWeight fires only above the weight, and ignores a partitioned member
    interval: 15s
    input_series:
      - { series: 'rollcall_split_weight_percent{job="rollcall", instance="r1", service="web", version="version=8"}', values: '0x40' }
      - { series: 'rollcall_split_share_percent{job="rollcall", instance="r1", service="web", version="version=8"}', values: '30x20 0x20' }
      - { series: 'rollcall_split_weight_percent{job="rollcall", instance="r1", service="api", version="version=8"}', values: '5x40' }
      - { series: 'rollcall_split_share_percent{job="rollcall", instance="r1", service="api", version="version=8"}', values: '100x4 5x16 0x20' }
      - { series: 'rollcall_split_weight_percent{job="rollcall", instance="r2", service="db", version="version=8"}', values: '5x40' }
      - { series: 'rollcall_split_share_percent{job="rollcall", instance="r2", service="db", version="version=8"}', values: '100x40' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x40' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '-1x40' }
    promql_expr_test:
      - { eval_time: 45s, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 3m15s
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallCanaryAboveWeight", alertstate="firing", service="web", version="version=8", severity="ticket"}', value: 1 }
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallServiceDown fires even though a partitioned member still reports the instances
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="most_missing"}', values: '_x25 1x35' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r2", service="web", status="healthy", reason="ok"}', values: '1x60' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x20 0x40' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '1x20 -1x40' }
      - { series: 'rollcall_service_expected_instances{job="rollcall", instance="r1", service="web"}', values: '10x60' }
      - { series: 'rollcall_service_expected_instances{job="rollcall", instance="r2", service="web"}', values: '10x60' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="web", state="UP"}', values: '10x24 2x36' }
      - { series: 'rollcall_instances{job="rollcall", instance="r2", service="web", state="UP"}', values: '10x60' }
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples: *down

  - name: RollcallServiceDown does not fire on outdated service data while the cluster has no quorum
    interval: 15s
    input_series:
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x20 -1x40' }
      - { series: 'rollcall_service_expected_instances{job="rollcall", instance="r1", service="web"}', values: '10x60' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="web", state="UP"}', values: '10x60' }
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallNoQuorum", alertstate="firing", severity="page"}', value: 1 }

  - name: no alert fires for a service that was scaled down or to zero, lost a few instances, or has one DOWN
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="batch", status="down", reason="empty"}', values: '1x60 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="unused", status="healthy", reason="idle"}', values: '1x120' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="api", status="degraded", reason="instances_down"}', values: '1x120' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="instances_lost"}', values: '_x21 1x60 stale' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="web", state="UP"}', values: '20x20 4x100' }
      - { series: 'rollcall_departures_total{job="rollcall", instance="r1", service="web", reason="closed"}', values: '0x20 15x100' }
      - { series: 'rollcall_departures_total{job="rollcall", instance="r1", service="web", reason="expired"}', values: '0x20 1x100' }
    promql_expr_test:
      - { eval_time: 7m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - { eval_time: 14m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - { eval_time: 25m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: no alert fires for the outdated health that a partitioned member reports
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="healthy", reason="ok"}', values: '1x60' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r2", service="web", status="down", reason="none_up"}', values: '1x60' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x60' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '-1x60' }
    promql_expr_test:
      - { eval_time: 8m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallServiceHighErrorRate fires once when calls have been failing for five minutes, and resolves afterwards
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="calls_failing"}', values: '1x60 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r2", service="web", status="degraded", reason="calls_failing"}', values: '1x60 stale' }
    promql_expr_test:
      - { eval_time: 4m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 8m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceHighErrorRate", alertstate="firing", service="web", severity="page"}', value: 1 }
      - { eval_time: 20m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallServiceHighErrorRate fires although brief outages interrupt its reason
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="calls_failing"}', values: '1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="down", reason="none_up"}', values: 'stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1' }
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceHighErrorRate", alertstate="firing", service="web", severity="page"}', value: 1 }

  - name: no alert fires for calls that fail for three minutes, or for instances that start or drain during a deploy
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="calls_failing"}', values: '1x12 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="api", status="degraded", reason="below_expected"}', values: '1x30 stale' }
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="single", status="down", reason="not_ready"}', values: '1x30 stale' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="single", state="STARTING"}', values: '1x30 stale' }
    promql_expr_test:
      - { eval_time: 3m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - { eval_time: 7m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - { eval_time: 13m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }

  - name: RollcallServiceSlow fires when p99 latency exceeds one second and three times its median, but not for a service that is always slow
    interval: 1m
    input_series:
      - { series: 'rollcall_service_calls_total{job="rollcall", instance="r1", service="web", result="ok"}', values: '0+600x180' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="web", le="0.2048"}', values: '0+600x120 72000+500x60' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="web", le="3.2768"}', values: '0+600x180' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="web", le="+Inf"}', values: '0+600x180' }
      - { series: 'rollcall_service_calls_total{job="rollcall", instance="r1", service="reports", result="ok"}', values: '0+600x180' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="reports", le="6.5536"}', values: '0+300x180' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="reports", le="13.1072"}', values: '0+600x180' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="reports", le="+Inf"}', values: '0+600x180' }
      - { series: 'rollcall_service_calls_total{job="rollcall", instance="r1", service="quick", result="ok"}', values: '0+600x180' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="quick", le="0.0064"}', values: '0+600x120 72000x60' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="quick", le="0.1024"}', values: '0+600x180' }
      - { series: 'rollcall_service_call_seconds_bucket{job="rollcall", instance="r1", service="quick", le="+Inf"}', values: '0+600x180' }
    promql_expr_test:
      - { eval_time: 2h, expr: 'ALERTS{severity!="watchdog"}' }
      - eval_time: 2h20m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceSlow", alertstate="firing", service="web", severity="page"}', value: 1 }

  - name: RollcallServiceBelowExpected fires when one of ten instances has been missing for ten minutes
    interval: 15s
    input_series:
      - { series: 'rollcall_service_health{job="rollcall", instance="r1", service="web", status="degraded", reason="below_expected"}', values: '1x120' }
      - { series: 'rollcall_service_expected_instances{job="rollcall", instance="r1", service="web"}', values: '10x120' }
      - { series: 'rollcall_instances{job="rollcall", instance="r1", service="web", state="UP"}', values: '9x120' }
    promql_expr_test:
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 11m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallServiceBelowExpected", alertstate="firing", service="web", severity="ticket"}', value: 1 }

  - name: RollcallNoSpareMember fires when the failure tolerance is 0
    interval: 15s
    input_series:
      - { series: 'up{job="rollcall", instance="r1"}', values: '1x120' }
      - { series: 'up{job="rollcall", instance="r2"}', values: '0x120' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '0x120' }
    promql_expr_test:
      - eval_time: 6m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallNoSpareMember", alertstate="firing", severity="ticket"}', value: 1 }

  - name: RollcallNoSpareMember does not fire for a single-member cluster
    interval: 15s
    input_series:
      - { series: 'up{job="rollcall", instance="r1"}', values: '1x120' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '0x120' }
    promql_expr_test: [*quiet]

  - name: RollcallMemberMissing fires when one of five members has been unreachable for 30 minutes
    interval: 15s
    input_series:
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '1x140' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '1x140' }
      - { series: 'rollcall_members_missing{job="rollcall", instance="r1"}', values: '1x140' }
      - { series: 'rollcall_members_missing{job="rollcall", instance="r2"}', values: '1x140' }
    promql_expr_test:
      - { eval_time: 29m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 31m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallMemberMissing", alertstate="firing", severity="ticket"}', value: 1 }

  - name: RollcallMemberMissing does not fire when only one member, or a partitioned member, reports missing peers
    interval: 15s
    input_series:
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r1"}', values: '2x120' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r2"}', values: '1x120' }
      - { series: 'rollcall_failure_tolerance{job="rollcall", instance="r3"}', values: '-1x120' }
      - { series: 'rollcall_members_missing{job="rollcall", instance="r1"}', values: '0x120' }
      - { series: 'rollcall_members_missing{job="rollcall", instance="r2"}', values: '1x120' }
      - { series: 'rollcall_members_missing{job="rollcall", instance="r3"}', values: '4x120' }
    promql_expr_test: [*quiet]

  - name: RollcallSubscribersBehind fires when subscribers have not received updates for five minutes
    interval: 15s
    input_series:
      - { series: 'rollcall_subscribers{job="rollcall", instance="r1", state="stale"}', values: '3x120' }
      - { series: 'rollcall_subscribers{job="rollcall", instance="r2", state="stale"}', values: '1x120' }
    promql_expr_test:
      - eval_time: 6m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallSubscribersBehind", alertstate="firing", severity="ticket", state="stale"}', value: 1 }

  - name: RollcallNearLimit fires for each resource, with its name in the limit label
    interval: 15s
    input_series:
      - { series: 'rollcall_connections{job="rollcall", instance="r1"}', values: '900x120' }
      - { series: 'rollcall_connections_limit{job="rollcall", instance="r1"}', values: '1000x120' }
      - { series: 'rollcall_resource_used{job="rollcall", instance="r1", resource="client_memory_bytes"}', values: '700x120' }
      - { series: 'rollcall_resource_limit{job="rollcall", instance="r1", resource="client_memory_bytes"}', values: '1000x120' }
      - { series: 'rollcall_pending_bytes{job="rollcall", instance="r1"}', values: '900x120' }
      - { series: 'rollcall_pending_bytes_limit{job="rollcall", instance="r1"}', values: '1000x120' }
      - { series: 'rollcall_storage_bytes{job="rollcall", instance="r1"}', values: '810x120' }
      - { series: 'rollcall_storage_bytes_limit{job="rollcall", instance="r1"}', values: '1000x120' }
      - { series: 'rollcall_process_open_fds{job="rollcall", instance="r1"}', values: '900x120' }
      - { series: 'rollcall_process_max_fds{job="rollcall", instance="r1"}', values: '1000x120' }
      - { series: 'rollcall_process_cpu_seconds_total{job="rollcall", instance="r1"}', values: '0+14x120' }
      - { series: 'rollcall_disk_free_bytes{job="rollcall", instance="r1"}', values: '1000000000x120' }
      - { series: 'rollcall_log_fsync_max_seconds{job="rollcall", instance="r1"}', values: '1.4x120' }
    promql_expr_test:
      - eval_time: 15m
        expr: count by (alertname, severity) (ALERTS{alertstate="firing", severity!="watchdog"})
        exp_samples:
          - { labels: '{alertname="RollcallNearLimit", severity="ticket"}', value: 8 }
      - eval_time: 15m
        expr: count by (limit) (ALERTS{alertstate="firing", limit=~"disk.*"})
        exp_samples:
          - { labels: '{limit="disk space"}', value: 1 }
          - { labels: '{limit="disk speed"}', value: 1 }

  - name: RollcallMemberOverloaded fires for a lasting overload with interruptions, and not for one of a minute
    interval: 15s
    input_series:
      - { series: 'rollcall_overloaded{job="rollcall", instance="r1"}', values: '0x8 1x6 0 1x6 0 1x6 0 1x6 0x90' }
      - { series: 'rollcall_overloaded{job="rollcall", instance="r2"}', values: '0x26 1x4 0x100' }
    promql_expr_test:
      - { eval_time: 5m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - eval_time: 8m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallMemberOverloaded", alertstate="firing", instance="r1", job="rollcall", severity="ticket"}', value: 1 }
      - *quiet

  - name: RollcallMemberOverloaded fires for a member that is too overloaded to be scraped, and not for other scrape failures
    interval: 15s
    input_series:
      - { series: 'up{job="rollcall", cluster="overloaded", instance="r1"}', values: '0x40 1x90' }
      - { series: 'up{job="rollcall", cluster="overloaded", instance="r2"}', values: '1x130' }
      - { series: 'rollcall_expiry_postponed_seconds_total{job="rollcall", cluster="overloaded", instance="r2"}', values: '0+15x40 600x90' }
      - { series: 'rollcall_members_missing{job="rollcall", cluster="overloaded", instance="r2"}', values: '0x130' }
      - { series: 'up{job="rollcall", cluster="idle", instance="r1"}', values: '0x40 1x90' }
      - { series: 'up{job="rollcall", cluster="idle", instance="r2"}', values: '1x130' }
      - { series: 'rollcall_expiry_postponed_seconds_total{job="rollcall", cluster="idle", instance="r2"}', values: '0x130' }
      - { series: 'rollcall_members_missing{job="rollcall", cluster="idle", instance="r2"}', values: '0x130' }
      - { series: 'up{job="rollcall", cluster="crashed", instance="r1"}', values: '0x40 1x90' }
      - { series: 'up{job="rollcall", cluster="crashed", instance="r2"}', values: '1x130' }
      - { series: 'rollcall_expiry_postponed_seconds_total{job="rollcall", cluster="crashed", instance="r2"}', values: '0+15x40 600x90' }
      - { series: 'rollcall_members_missing{job="rollcall", cluster="crashed", instance="r2"}', values: '1x40 0x90' }
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallMemberOverloaded", alertstate="firing", cluster="overloaded", instance="r1", job="rollcall", severity="ticket"}', value: 1 }
      - *quiet

  - name: RollcallStateDiverged fires after a digest mismatch
    interval: 15s
    input_series:
      - { series: 'rollcall_digest_mismatches_total{job="rollcall", instance="r1"}', values: '0x20 1x100' }
      - { series: 'rollcall_digest_mismatches_total{job="rollcall", instance="r2"}', values: '0x120' }
    promql_expr_test:
      - eval_time: 7m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallStateDiverged", alertstate="firing", severity="ticket"}', value: 1 }

  - name: RollcallCertificateExpiring fires two weeks before expiry, and when newer certificate files are unusable
    interval: 15s
    input_series:
      - { series: 'rollcall_certificate_expiry_seconds{job="rollcall", instance="r1"}', values: '1200000x120' }
      - { series: 'rollcall_certificate_refused{job="rollcall", instance="r1"}', values: '0x120' }
      - { series: 'rollcall_certificate_expiry_seconds{job="rollcall", instance="r2"}', values: '9000000x120' }
      - { series: 'rollcall_certificate_refused{job="rollcall", instance="r2"}', values: '1x120' }
      - { series: 'rollcall_certificate_expiry_seconds{job="rollcall", instance="r3"}', values: '9000000x120' }
      - { series: 'rollcall_certificate_refused{job="rollcall", instance="r3"}', values: '0x120' }
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallCertificateExpiring", alertstate="firing", instance="r1", job="rollcall", severity="ticket"}', value: 1 }
          - { labels: 'ALERTS{alertname="RollcallCertificateExpiring", alertstate="firing", instance="r2", job="rollcall", severity="ticket"}', value: 1 }

  - name: RollcallTokenExpiring fires once for a cluster, and resolves when the tokens are rotated
    interval: 15s
    input_series:
      - { series: 'rollcall_access_tokens_expiring{job="rollcall", cluster="a", instance="r1"}', values: '2x20 0x20' }
      - { series: 'rollcall_access_tokens_expiring{job="rollcall", cluster="a", instance="r2"}', values: '2x20 0x20' }
      - { series: 'rollcall_access_tokens_expiring{job="rollcall", cluster="b", instance="r1"}', values: '0x40' }
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallTokenExpiring", alertstate="firing", cluster="a", severity="ticket"}', value: 1 }
      - eval_time: 7m
        expr: ALERTS{alertname="RollcallTokenExpiring"}
        exp_samples: []

  - name: RollcallAgentDown fires after five minutes, and counts a host once
    interval: 15s
    input_series:
      - { series: 'rollcall_host_problems{job="rollcall", instance="r1", reason="down"}', values: '1x40 0x80' }
      - { series: 'rollcall_host_problems{job="rollcall", instance="r2", reason="down"}', values: '1x40 0x80' }
    promql_expr_test:
      - { eval_time: 4m, expr: 'ALERTS{alertstate="firing", severity!="watchdog"}' }
      - { eval_time: 6m, expr: 'rollcall:agent_problems != 1' }
      - eval_time: 6m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallAgentDown", alertstate="firing", reason="down", severity="ticket"}', value: 1 }
      - *quiet

  - name: RollcallAgentProblem fires for a lasting problem that the members or only the agent knows of
    interval: 15s
    input_series:
      - { series: 'rollcall_host_problems{job="rollcall", instance="r1", reason="registration_refused"}', values: '2x40 0x80' }
      - { series: 'rollcall_host_problems{job="rollcall", instance="r1", reason="token_refused"}', values: '0x120' }
      - { series: 'rollcall_agent_problem{job="agents", instance="a", reason="token_refused"}', values: '1x40 0x80' }
      - { series: 'rollcall_agent_problem{job="agents", instance="a", reason="stale"}', values: '0x15 1x10 0x95' }
    promql_expr_test:
      - eval_time: 6m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallAgentProblem", alertstate="firing", reason="registration_refused", severity="ticket"}', value: 1 }
          - { labels: 'ALERTS{alertname="RollcallAgentProblem", alertstate="firing", reason="token_refused", severity="ticket"}', value: 1 }
      - *quiet

  - name: RollcallKeysUnserved fires once for a group, but not for one that has just been stopped
    interval: 15s
    input_series:
      - { series: 'rollcall_group_unserved_keys{job="rollcall", instance="r1", group="/groups/a"}', values: '3x40 stale' }
      - { series: 'rollcall_group_unserved_keys{job="rollcall", instance="r2", group="/groups/a"}', values: '3x40 stale' }
      - { series: 'rollcall_group_unserved_keys{job="rollcall", instance="r1", group="/groups/stopped"}', values: '_x4 64 stale' }
    promql_expr_test:
      - eval_time: 1m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallKeysUnserved", alertstate="firing", group="/groups/a", severity="page"}', value: 1 }
      - *quiet

  - name: RollcallBackupOld fires when the most recent backup of any member is too old
    interval: 15s
    input_series:
      - { series: 'rollcall_backup_age_seconds{job="rollcall", instance="r1"}', values: '7300x120' }
      - { series: 'rollcall_backup_interval_seconds{job="rollcall", instance="r1"}', values: '3600x120' }
      - { series: 'rollcall_backup_age_seconds{job="rollcall", instance="r2"}', values: '7300x20 60x100' }
      - { series: 'rollcall_backup_interval_seconds{job="rollcall", instance="r2"}', values: '3600x120' }
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallBackupOld", alertstate="firing", severity="ticket"}', value: 1 }
      - *quiet

  - name: RollcallFrequentLeaderChanges fires after three elections in 15 minutes
    interval: 15s
    input_series:
      - { series: 'rollcall_raft_term{job="rollcall", instance="r1"}', values: '7x10 8x10 9x10 10x10 10x100' }
    promql_expr_test:
      - { eval_time: 6m, expr: 'ALERTS{severity!="watchdog"}' }
      - eval_time: 9m
        expr: ALERTS{alertstate="firing", severity!="watchdog"}
        exp_samples:
          - { labels: 'ALERTS{alertname="RollcallFrequentLeaderChanges", alertstate="firing", severity="info"}', value: 1 }
      - *quiet

  - name: RollcallFrequentLeaderChanges does not fire for a rolling restart, at the same addresses or at new ones
    interval: 15s
    input_series:
      - { series: 'rollcall_raft_term{job="rollcall", instance="r1"}', values: '7x80 8 9 10 11x100' }
      - { series: 'rollcall_process_start_time_seconds{job="rollcall", instance="r1"}', values: '100x80 1300x103' }
      - { series: 'rollcall_process_start_time_seconds{job="rollcall", instance="r2"}', values: '100x81 1320x102' }
      - { series: 'rollcall_process_start_time_seconds{job="rollcall", instance="r3"}', values: '100x82 stale' }
      - { series: 'rollcall_process_start_time_seconds{job="rollcall", instance="r3 elsewhere"}', values: '_x82 1340x101' }
    promql_expr_test:
      - { eval_time: 22m, expr: 'ALERTS{severity!="watchdog"}' }
      - { eval_time: 30m, expr: 'ALERTS{severity!="watchdog"}' }
