# Recording rules, alerts and a watchdog. Two annotations determine each severity:
#   page    act_now begins with Yes
#   ticket  act_now begins with No, and hurts_users with Yes or Soon
#   info    both begin with No
# The `runbook` annotation links to the section of docs/operations/runbook.md for the alert.
#
# Scrape the members as job="rollcall". With several clusters, give each its own `cluster` label.
# Every member reports cluster-wide values, so aggregate them with max, never with sum. The
# exception is calls, each of which is counted on only one member.
groups:
  - name: rollcall
    rules:
      - record: rollcall:failure_tolerance
        expr: max by (cluster) (rollcall_failure_tolerance{job="rollcall"})
      # Members that have lost the quorum while others still have it. They report the catalog as it
      # was when they were partitioned.
      - record: rollcall:partitioned
        expr: rollcall_failure_tolerance{job="rollcall"} < 0 and on (cluster) rollcall:failure_tolerance >= 0
      - record: rollcall:members_missing
        expr: min by (cluster) (rollcall_members_missing{job="rollcall"} unless rollcall:partitioned)
      # The health that the members evaluated, as the UI and the CLI show it. The service alerts only
      # add how long a reason must last. docs/reference/metrics.md lists the reasons.
      - record: rollcall:service_health
        expr: |
          max by (cluster, service, status, reason) (
            rollcall_service_health{job="rollcall"} unless ignoring (service, status, reason) rollcall:partitioned
          )
      # The number of hosts by the problem of their agent. An agent that the cluster has never
      # accepted is counted only if Prometheus scrapes it, with the same `cluster` label.
      - record: rollcall:agent_problems
        expr: |
          max by (cluster, reason) (
            (rollcall_host_problems{job="rollcall"} unless ignoring (reason) rollcall:partitioned)
            or sum by (cluster, reason) (rollcall_agent_problem)
          )
      - record: rollcall:rollout
        expr: |
          max by (cluster, service, version, phase) (
            rollcall_rollout{job="rollcall"} unless ignoring (service, version, phase) rollcall:partitioned
          )
      - record: rollcall:service_expected
        expr: |
          max by (cluster, service) (
            rollcall_service_expected_instances{job="rollcall"} unless ignoring (service) rollcall:partitioned
          )
      - record: rollcall:service_listed
        expr: |
          max by (cluster, service) (
            rollcall_instances{job="rollcall", state="UP"} unless ignoring (service, state) rollcall:partitioned
          )
      - record: rollcall:service_up_recent
        expr: max_over_time(rollcall:service_listed[15m])
      # A service that has lost all instances has no series, so it is recorded as 0.
      - record: rollcall:service_up
        expr: |
          rollcall:service_listed
          or 0 * rollcall:service_up_recent
          or 0 * rollcall:service_expected
      # Instances that timed out and are served as a last resort.
      - record: rollcall:service_suspect
        expr: |
          max by (cluster, service) (
            rollcall_instances{job="rollcall", state="SUSPECT"} unless ignoring (service, state) rollcall:partitioned
          )
      # Each election starts a new term. A member restart can also cause one, if it was the leader.
      - record: rollcall:elections
        expr: |
          max by (cluster) (
            max_over_time(rollcall_raft_term{job="rollcall"}[15m]) - min_over_time(rollcall_raft_term{job="rollcall"}[15m])
          )
      # A series that did not exist 15 minutes ago counts as a start, even at a new address.
      - record: rollcall:members_started
        expr: |
          sum by (cluster) (
            (rollcall_process_start_time_seconds{job="rollcall"} unless rollcall_process_start_time_seconds offset 15m) ^ 0
            or changes(rollcall_process_start_time_seconds{job="rollcall"}[15m])
          )

      # Calls per second, as reported by callers.
      - record: rollcall:service_calls
        expr: sum by (cluster, service) (rate(rollcall_service_calls_total{job="rollcall"}[2m]))
      - record: rollcall:service_failing
        expr: |
          sum by (cluster, service) (rate(rollcall_service_calls_total{job="rollcall", result!="ok"}[2m]))
            / rollcall:service_calls
      - record: rollcall:service_p99_seconds
        expr: |
          histogram_quantile(0.99,
            sum by (cluster, service, le) (rate(rollcall_service_call_seconds_bucket{job="rollcall"}[5m]))
          )

      # The fraction of each limit that a member uses, from 0 to 1.
      - record: rollcall:limit_used
        expr: rollcall_connections{job="rollcall"} / rollcall_connections_limit
        labels: { limit: connections }
      # Servers that share one token are rejected at 76% of this budget.
      - record: rollcall:limit_used
        expr: rollcall_resource_used{job="rollcall", resource="client_memory_bytes"} / (0.76 * rollcall_resource_limit)
        labels: { limit: client memory }
      - record: rollcall:limit_used
        expr: rollcall_pending_bytes{job="rollcall"} / rollcall_pending_bytes_limit
        labels: { limit: pending changes }
      - record: rollcall:limit_used
        expr: rollcall_storage_bytes{job="rollcall"} / rollcall_storage_bytes_limit
        labels: { limit: storage quota }
      - record: rollcall:limit_used
        expr: rollcall_process_open_fds{job="rollcall"} / rollcall_process_max_fds
        labels: { limit: open files }
      # One thread does most of a member's work, so its CPU limit is about one core.
      - record: rollcall:limit_used
        expr: rate(rollcall_process_cpu_seconds_total{job="rollcall"}[5m])
        labels: { limit: processor }
      # Below 1 GiB, the next checkpoints and the log may not fit on the disk.
      - record: rollcall:limit_used
        expr: 1073741824 / rollcall_disk_free_bytes{job="rollcall"}
        labels: { limit: disk space }
      # A leader steps down when a log write takes 1.5 s.
      - record: rollcall:limit_used
        expr: rollcall_log_fsync_max_seconds{job="rollcall"} / 1.5
        labels: { limit: disk speed }

      - alert: RollcallNoQuorum
        # Deleted pods are no longer targets. A cluster that is removed on purpose pages for an hour.
        expr: |
          rollcall:failure_tolerance < 0 or max by (cluster) (up{job="rollcall"}) == 0
          or max by (cluster) (max_over_time(up{job="rollcall"}[1h])) unless on (cluster) up{job="rollcall"}
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "The cluster has no quorum"
          description: >-
            A majority of the voters is unavailable, so no instance can register or deregister.
            Callers keep using their last instance lists.
          hurts_users: "Yes: new instances receive no requests, and failed instances still receive some."
          act_now: "Yes: start the missing members."
          first_step: "Run `rollcall status` to find the unreachable members. Start each on its existing disk."
          runbook: docs/operations/runbook.md#rollcallnoquorum

      - alert: RollcallServiceDown
        # After a restore, all instances are suspects for up to a minute, so that reason must last for two.
        expr: |
          max by (cluster, service) (
            rollcall:service_health{reason=~"none_up|start_stuck|most_missing|crash_loop"}
            or rollcall:service_health{reason="only_suspects"} and rollcall:service_health offset 1m
          )
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "More than half of {{ $labels.service }} is down"
          description: >-
            For one minute, none or fewer than half of the instances of {{ $labels.service }} have
            been UP, or they are in a crash loop. Starting instances get ten minutes.
          hurts_users: "Yes: the remaining instances, if any, carry the whole load."
          act_now: "Yes: find the common cause of the failures and fix it."
          first_step: "Run `rollcall events --since 15m` to see the common attributes of the lost instances."
          runbook: docs/operations/runbook.md#rollcallservicedown

      - alert: RollcallServiceNoPrimary
        # A failover or a restart leaves a service without a primary for a moment.
        expr: max by (cluster, service) (rollcall:service_health{reason="no_primary"})
        for: 90s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} has no primary"
          description: >-
            The primary of {{ $labels.service }} is not UP, or has to be promoted after a restore.
            Another instance with the tag does not replace it.
          hurts_users: "Yes: calls to the primary fail."
          act_now: "Yes: bring the primary back, or promote the instance with the latest data."
          first_step: "Run `rollcall why {{ $labels.service }}` to see the claims to the primary role."
          runbook: docs/operations/runbook.md#rollcallservicenoprimary

      - alert: RollcallServiceFailedOver
        expr: |
          max by (cluster, remote_namespace, service) (
            rollcall_region_failover{job="rollcall"}
            unless ignoring (service, remote_region, remote_namespace) rollcall:partitioned
          )
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} has failed over to another region"
          description: >-
            For two minutes, the callers of {{ $labels.service }} have been sent to another region.
          hurts_users: "Yes: calls are slower, and the other region carries the load of both."
          act_now: "Yes: restore the local instances, unless the region was evacuated on purpose."
          first_step: "Run `rollcall why {{ $labels.service }}` to see the rule that selected the region."
          runbook: docs/operations/runbook.md#rollcallservicefailedover

      - alert: RollcallRegionLinkDown
        expr: |
          max by (cluster, remote_namespace, remote_region) (
            rollcall_region_link_up{job="rollcall"}
            unless ignoring (remote_region, remote_namespace) rollcall:partitioned
          ) == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The copies from region {{ $labels.remote_region }} are not current"
          description: >-
            For five minutes, a leader of {{ $labels.remote_region }} has not confirmed every imported
            service. Stale copies are only a last resort, and are removed after an hour.
          hurts_users: "Soon: services that run only in that region lose their instances when the copies expire."
          act_now: "No: local instances are unaffected, but do not rely on a failover until the link is restored."
          first_step: "Run `rollcall regions` to see the error."
          runbook: docs/operations/runbook.md#rollcallregionlinkdown

      - alert: RollcallServiceVersionShortage
        # The range bridges a more severe reason that is too brief for its own alert. This alert
        # pages because its reason takes precedence over calls_failing.
        expr: max by (cluster, service) (max_over_time(rollcall:service_health{reason="version_shortage"}[2m]))
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "Few instances of {{ $labels.service }} have all its traffic, while others are idle"
          description: >-
            The active version of {{ $labels.service }} has fewer than half of the earlier number of
            instances. Another version is idle, or serves without approval.
          hurts_users: "Yes: each remaining instance has more than twice its earlier load."
          act_now: "Yes: start instances of the active version, or give the idle version traffic."
          first_step: "Run `rollcall why {{ $labels.service }}` to see which instances are held back."
          runbook: docs/operations/runbook.md#rollcallserviceversionshortage

      - alert: RollcallServiceHighErrorRate
        # The range bridges the brief outages of a crash loop, and the loss of a member with its statistics.
        expr: max by (cluster, service) (max_over_time(rollcall:service_health{reason="calls_failing"}[1m]))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "More than 5% of the calls to {{ $labels.service }} fail"
          description: For five minutes, callers have reported an error rate above 5%, or have avoided failing instances with that share of the calls.
          hurts_users: "Yes: requests are failing."
          act_now: "Yes: the failure is widespread, or a failing instance has not recovered."
          first_step: "Run `rollcall traffic {{ $labels.service }}` to see whether all instances fail or only some."
          runbook: docs/operations/runbook.md#rollcallservicehigherrorrate

      - alert: RollcallServiceSlow
        # Ignores services that are always slow, and latencies below one second.
        expr: |
          rollcall:service_p99_seconds > 1
          and rollcall:service_p99_seconds > 3 * quantile_over_time(0.5, rollcall:service_p99_seconds[1d])
          and sum by (cluster, service) (rate(rollcall_service_call_seconds_bucket{job="rollcall", le="+Inf"}[2m])) >= 2
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "The p99 latency of {{ $labels.service }} is {{ $value | humanizeDuration }}"
          description: >-
            The p99 latency is above one second, and more than three times its median over the last
            day.
          hurts_users: "Yes: requests are slow."
          act_now: "Yes: it has lasted ten minutes, and the latency propagates to upstream callers."
          first_step: "Run `rollcall traffic {{ $labels.service }}` to see whether all instances are slow or only some."
          runbook: docs/operations/runbook.md#rollcallserviceslow

      - alert: RollcallServicePrimaryConflict
        # In an orderly failover, the old primary keeps its tag for a moment.
        expr: max by (cluster, service) (rollcall:service_health{reason="primary_conflict"})
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "A second instance of {{ $labels.service }} claims to be the primary"
          description: >-
            A second instance of {{ $labels.service }} has the primary tag. Callers
            that ask for the primary are not sent to it.
          hurts_users: "Soon: it may accept writes from callers that filter by tag."
          act_now: "No: callers that select by role reach only one primary."
          first_step: "Run `rollcall why {{ $labels.service }}` to see the claims to the primary role."
          runbook: docs/operations/runbook.md#rollcallserviceprimaryconflict

      - alert: RollcallServiceSuspect
        # After a restore, all instances are suspects for one minute.
        expr: max by (cluster, service) (rollcall:service_health{reason=~"suspects|only_suspects"})
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "Suspect instances of {{ $labels.service }} are being served"
          description: >-
            Instances timed out, and are still served because the service has no healthy instance,
            or fewer than its `--minimum-healthy`. They are removed after the suspect timeout, five
            minutes by default. With `--fail-open`, instances that fail their checks are suspects too.
          hurts_users: "Soon: calls to a suspect fail if it is dead, and it is removed even if it is alive."
          act_now: "No: suspects that callers can reach still work. RollcallServiceDown pages if most instances are affected."
          first_step: "Run `rollcall events --since 15m` to see the common attributes of the suspects."
          runbook: docs/operations/runbook.md#rollcallservicesuspect

      - alert: RollcallServiceBelowExpected
        expr: max by (cluster, service) (rollcall:service_health{reason=~"below_expected|not_ready"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.service }} has fewer instances UP than expected"
          description: >-
            For ten minutes, {{ $labels.service }} has had fewer instances UP than expected, or only
            ones that are starting, draining or in maintenance mode.
          hurts_users: "Soon: the remaining instances carry more load."
          act_now: "No: at least half are UP, or the instances were drained or are still starting."
          first_step: "Run `rollcall why {{ $labels.service }}` to see which instances departed, when and why."
          runbook: docs/operations/runbook.md#rollcallservicebelowexpected

      - alert: RollcallRolloutHeld
        # The rollout has already waited for its progress deadline, or cannot be rolled back.
        expr: max by (cluster, service, version) (rollcall:rollout{phase="held"})
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The rollout of {{ $labels.version }} for {{ $labels.service }} is held"
          description: >-
            The rollout lacks the evidence or the capacity for its next step, or it has failed and
            no instance of the old version is healthy.
          hurts_users: "Soon: an unproven version keeps its share of the traffic."
          act_now: "No: the share does not grow. RollcallServiceHighErrorRate pages if calls fail."
          first_step: "Run `rollcall rollout show {{ $labels.service }}` to see what it waits for."
          runbook: docs/operations/runbook.md#rollcallrolloutheld

      - alert: RollcallCanaryAboveWeight
        # The value is the weight. The delay lets the only old instance restart.
        expr: |
          max by (cluster, service, version) (
            (rollcall_split_weight_percent{job="rollcall"} < rollcall_split_share_percent{job="rollcall"})
            unless ignoring (service, version) rollcall:partitioned
          )
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.version }} of {{ $labels.service }} receives more than its {{ $value }}% of the traffic"
          description: >-
            The split does not apply, because its old version is down or was replaced. If another version
            serves, `rollcall rollout undo {{ $labels.service }}` repairs a rollout in progress, and
            `rollcall split {{ $labels.service }} {{ $labels.version }} --weight {{ $value }}` any other split.
          hurts_users: "Soon: an unproven or rolled-back version has more users than intended."
          act_now: "No: RollcallServiceHighErrorRate pages if calls fail."
          first_step: "Run `rollcall split {{ $labels.service }}` to see the real share, and the command that repairs it."
          runbook: docs/operations/runbook.md#rollcallcanaryaboveweight

      - alert: RollcallNoSpareMember
        # A single-member cluster has no failure tolerance by design.
        expr: rollcall:failure_tolerance == 0 and count by (cluster) (up{job="rollcall"}) > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "One more member failure would cause a loss of quorum"
          description: Every remaining voter is needed for the quorum.
          hurts_users: "Soon: after another failure, no instance can register or deregister."
          act_now: "No: the cluster still works. Repair it today, and do not stop another member until then."
          first_step: "Run `rollcall status` to find the missing member, and restart it."
          runbook: docs/operations/runbook.md#rollcallnosparemember

      - alert: RollcallMemberMissing
        # The alerts above cover a failure tolerance of 0 or less.
        expr: rollcall:members_missing > 0 unless rollcall:failure_tolerance < 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "Members unreachable for 30 minutes: {{ $value }}"
          description: The cluster works, but with reduced failure tolerance or client capacity.
          hurts_users: "Soon: if more members fail."
          act_now: "No: the cluster tolerates another failure."
          first_step: "Run `rollcall status` to find the missing member, and restart it."
          runbook: docs/operations/runbook.md#rollcallmembermissing

      - alert: RollcallSubscribersBehind
        expr: sum by (cluster, state) (rollcall_subscribers{job="rollcall", state!="current"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} subscribers are {{ $labels.state }}"
          description: These subscribers have not received the latest catalog changes for five minutes.
          hurts_users: "Soon: they call deregistered instances, and send no traffic to new ones."
          act_now: "No: the SDK avoids unresponsive instances."
          first_step: "Run `rollcall services subscribers` to list the subscribers and the members that they are connected to."
          runbook: docs/operations/runbook.md#rollcallsubscribersbehind

      - alert: RollcallMemberOverloaded
        # The gauge flaps near the threshold, so it is averaged. Scrapes of a severely overloaded
        # member time out, but its peers still reach it, and the leader postpones expiry.
        expr: >-
          avg_over_time(rollcall_overloaded{job="rollcall"}[2m]) > 0.5
          or (
            up{job="rollcall"} == 0
            and on (cluster) rate(rollcall_expiry_postponed_seconds_total{job="rollcall"}[2m]) > 0.5
            unless on (cluster) rollcall_members_missing{job="rollcall"} > 0
          )
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is overloaded"
          description: >-
            The member has been overloaded most of the time for three minutes. Its clients wait, and
            the leader postpones expiry.
          hurts_users: "Yes: failed instances stay listed up to 30 seconds longer."
          act_now: "No: callers keep their instance lists, and eject failed instances on their own."
          first_step: "Run `rollcall status -o wide` to compare the clients of the members."
          runbook: docs/operations/runbook.md#rollcallmemberoverloaded

      - alert: RollcallNearLimit
        expr: rollcall:limit_used > 0.8
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit: {{ $labels.limit }}"
          description: At the limit, the member rejects requests, steps down as leader or stops.
          hurts_users: "Soon: when the limit is reached."
          act_now: "No: some capacity remains."
          first_step: "Look up the limit ({{ $labels.limit }}) in the runbook."
          runbook: docs/operations/runbook.md#rollcallnearlimit

      - alert: RollcallStateDiverged
        expr: max by (cluster) (increase(rollcall_digest_mismatches_total{job="rollcall"}[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A member's state diverged from the majority"
          description: The member fenced itself. It rejoins with the state of its peers, unless the log has forked.
          hurts_users: "Soon: the fault that corrupted its memory or disk may recur."
          act_now: "No: the divergent state is not served."
          first_step: "Search the logs for `member.fenced` or `member.forked` to find the member. Keep its data directory."
          runbook: docs/operations/runbook.md#rollcallstatediverged

      - alert: RollcallCertificateExpiring
        expr: |
          rollcall_certificate_expiry_seconds{job="rollcall"} < 14 * 86400
          or rollcall_certificate_expiry_seconds{job="rollcall"} and rollcall_certificate_refused == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            The certificate expires within two weeks, or the member cannot load newer certificate
            files.
          hurts_users: "Soon: after it expires, neither peers nor clients can connect to this member."
          act_now: "No: renew it this week."
          first_step: "Run `rollcall cert member NAME --renew`, and copy the new files over the old ones."
          runbook: docs/operations/runbook.md#rollcallcertificateexpiring

      - alert: RollcallTokenExpiring
        # Members decide which tokens count; see "Expiry warnings" in
        # docs/reference/access-control.md.
        expr: max by (cluster) (rollcall_access_tokens_expiring{job="rollcall"}) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} access tokens expire soon, or have just expired"
          description: A token expires within two weeks, or has expired within the last day.
          hurts_users: "Soon: after it expires, its clients are rejected and its instances are deregistered."
          act_now: "No: rotate it before the time that `rollcall status` shows."
          first_step: "Run `rollcall status` as an administrator to list the tokens. Rotate each with `rollcall access token create NAME --replace`."
          runbook: docs/operations/runbook.md#rollcalltokenexpiring

      - alert: RollcallKeysUnserved
        # The members have already waited a minute.
        expr: |
          max by (cluster, group) (
            rollcall_group_unserved_keys{job="rollcall"} unless ignoring (group) rollcall:partitioned
          ) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} keys of {{ $labels.group }} have no running owner"
          description: These keys have been stuck, failing or without an owner for over a minute.
          hurts_users: "Yes: the work of these keys is not done."
          act_now: "Yes: a stuck or failing key does not move to another worker."
          first_step: "Run `rollcall status`, or open the group on the Locks page of the web UI."
          runbook: docs/operations/runbook.md#rollcallkeysunserved

      - alert: RollcallAgentDown
        expr: rollcall:agent_problems{reason="down"} > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The agents of {{ $value }} hosts are down"
          description: An agent lost its session without leaving, and its host is not drained.
          hurts_users: "Yes: the host's instances have timed out, and its programs may be unable to call services."
          act_now: "No: a service that loses too many instances has its own alert."
          first_step: "Run `rollcall hosts` to find the hosts, and read the log of each agent."
          runbook: docs/operations/runbook.md#rollcallagentdown

      - alert: RollcallAgentProblem
        expr: rollcall:agent_problems{reason!="down"} > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The agents of {{ $value }} hosts have the problem {{ $labels.reason }}"
          description: An agent cannot register a service or keep its instance lists current.
          hurts_users: "Soon: a server receives no traffic, or callers miss changes of instances."
          act_now: "No: the agent retries, and serves what it has cached."
          first_step: "Run `rollcall hosts`. If it shows no problem, query `rollcall_agent_problem == 1` to find the agent."
          runbook: docs/operations/runbook.md#rollcallagentproblem

      - alert: RollcallBackupOld
        # Uses the most recent backup of any member.
        expr: |
          min by (cluster) (rollcall_backup_age_seconds{job="rollcall"} / rollcall_backup_interval_seconds) > 2
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The last two scheduled backups are missing"
          description: >-
            No member has taken a backup for more than twice the `--backup-every` interval.
          hurts_users: "Soon: if all disks fail, the changes since the last backup are lost."
          act_now: "No: the members still have all data."
          first_step: "Search the logs for the event `backup.failed`, which includes the cause."
          runbook: docs/operations/runbook.md#rollcallbackupold

      - alert: RollcallFrequentLeaderChanges
        expr: rollcall:elections - (rollcall:members_started or 0 * rollcall:elections) >= 3
        labels: { severity: info }
        annotations:
          summary: "{{ $value }} leader elections in 15 minutes were not caused by a restart"
          description: Each election paused writes for about half a second.
          hurts_users: "No: no instance was deregistered."
          act_now: "No: but leadership is unstable."
          first_step: "Run `rollcall doctor` to check the disks, CPU load and connectivity of the members."
          runbook: docs/operations/runbook.md#rollcallfrequentleaderchanges

      - alert: RollcallWatchdog
        expr: vector(1)
        labels: { severity: watchdog }
        annotations:
          summary: "The alerting pipeline is working"
          description: >-
            This alert always fires. Its receiver must notify you when it stops arriving.
          hurts_users: "No: it confirms that monitoring works."
          act_now: "No: act only if it stops arriving."
          first_step: "If it stops arriving, check that Prometheus is running and that Alertmanager can reach the receiver."
          runbook: docs/operations/runbook.md#rollcallwatchdog
