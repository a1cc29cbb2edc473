# Fourteen states that a person must know of, and a watchdog. Two answers grade each, in its annotations:
#   page    act_now begins with Yes
#   ticket  act_now begins with No, hurts_users with Yes or Soon
#   info    both begin with No
# What to do stands in docs/operations/runbook.md, in the section that `runbook` names.
#
# Members are scraped as job="rollcall". Who has several clusters gives each its own label `cluster`.
# Every member knows the facts of the whole cluster: take the highest answer, never the sum. Only calls are counted at one member each.
groups:
  - name: rollcall
    rules:
      - record: rollcall:failure_tolerance
        expr: max by (cluster) (rollcall_failure_tolerance{job="rollcall"})
      # Members that have no majority behind them while others have. They still show the roll as it was when they were cut off.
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
      # A service that has lost all instances has no series of its own any more: it counts as 0.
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
      # Instances that left without a word in the last quarter of an hour. Members count from their start, and one that was not there
      # a quarter of an hour ago has counted nothing older.
      - record: rollcall:service_lost
        expr: |
          sum by (cluster, service) (
            max by (cluster, service, reason) (
              rollcall_departures_total{job="rollcall", reason=~"disconnected|expired"}
                unless rollcall_departures_total offset 15m
              or increase(rollcall_departures_total{job="rollcall", reason=~"disconnected|expired"}[15m])
            )
          )
      # Each election begins a term, and so may each start of a member, of which the leader was one.
      - record: rollcall:elections
        expr: |
          max by (cluster) (
            max_over_time(rollcall_raft_term{job="rollcall"}[15m]) - min_over_time(rollcall_raft_term{job="rollcall"}[15m])
          )
      # One that was not there a quarter of an hour ago has started since, at whatever address.
      - record: rollcall:members_started
        expr: |
          sum by (cluster) (
            (rollcall_process_start_time_seconds{job="rollcall"} unless rollcall_process_start_time_seconds offset 15m) ^ 0
            or changes(rollcall_process_start_time_seconds{job="rollcall"}[15m])
          )

      # A second, as callers report their calls.
      - record: rollcall:service_calls
        expr: sum by (cluster, service) (rate(rollcall_service_calls_total{job="rollcall"}[2m]))
      - record: rollcall:service_failing
        expr: |
          sum by (cluster, service) (rate(rollcall_service_calls_total{job="rollcall", result="error"}[2m]))
            / rollcall:service_calls
      - record: rollcall:service_p99_seconds
        expr: |
          histogram_quantile(0.99,
            sum by (cluster, service, le) (rate(rollcall_service_call_seconds_bucket{job="rollcall"}[5m]))
          )

      # How much of a limit a member uses, from 0 to 1.
      - record: rollcall:limit_used
        expr: rollcall_connections{job="rollcall"} / rollcall_connections_limit
        labels: { limit: connections }
      - record: rollcall:limit_used
        expr: rollcall_pending_bytes{job="rollcall"} / rollcall_pending_bytes_limit
        labels: { limit: pending changes }
      - record: rollcall:limit_used
        expr: rollcall_process_open_fds{job="rollcall"} / rollcall_process_max_fds
        labels: { limit: open files }
      # One thread does most of a member's work, so one core is about all that it can use.
      - record: rollcall:limit_used
        expr: rate(rollcall_process_cpu_seconds_total{job="rollcall"}[5m])
        labels: { limit: processor }
      # Below 1 GiB the next states and their log may find no room.
      - record: rollcall:limit_used
        expr: 1073741824 / rollcall_disk_free_bytes{job="rollcall"}
        labels: { limit: disk space }
      # A leader whose write of the log takes 1.5 s gives up the lead.
      - record: rollcall:limit_used
        expr: rollcall_log_fsync_max_seconds{job="rollcall"} / 1.5
        labels: { limit: disk speed }

      - alert: RollcallNoQuorum
        expr: rollcall:failure_tolerance < 0 or max by (cluster) (up{job="rollcall"}) == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: The cluster takes no changes
          description: >-
            No majority of the members works together, so nobody joins or leaves the roll. Callers go on with the list that
            they have.
          hurts_users: "Yes: servers that start get no requests, and those that die still get some."
          act_now: "Yes: start the members that are missing."
          first_step: "`rollcall status` says which members answer. Start the others, each on its own disk."
          runbook: docs/operations/runbook.md#rollcallnoquorum

      - alert: RollcallServiceDown
        # After a restore, all instances are suspects for a minute, so that reason must last for two.
        # Members keep 50 departures per service, so they cannot tell whether a larger loss is most of it.
        expr: |
          max by (cluster, service) (
            rollcall:service_health{reason=~"none_up|most_missing"}
            or rollcall:service_health{reason="only_suspects"} and rollcall:service_health offset 1m
            or rollcall:service_health{reason=~"instances_lost|calls_failing"} and on (cluster, service) (
              rollcall:service_lost > 50 and rollcall:service_up < 0.5 * rollcall:service_up_recent
            )
          )
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "More than half of {{ $labels.service }} is gone"
          description: For a minute, fewer than half of the instances of {{ $labels.service }} have been UP, or none.
          hurts_users: "Yes: the remaining instances, if any, carry the whole load."
          act_now: "Yes: find out what the lost ones have in common, and bring it back."
          first_step: "`rollcall events --since 15m` shows who left together, and what they share."
          runbook: docs/operations/runbook.md#rollcallservicegone

      - alert: RollcallServiceHighErrorRate
        expr: max by (cluster, service) (rollcall:service_health{reason="calls_failing"})
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "More than 5 % of the calls to {{ $labels.service }} fail"
          description: Its callers have seen more than one call in twenty fail for five minutes.
          hurts_users: "Yes: what fails is called for somebody."
          act_now: "Yes: callers avoid what fails alone, so this is more than one bad instance."
          first_step: "`rollcall calls {{ $labels.service }}` shows whether all instances fail, or some."
          runbook: docs/operations/runbook.md#rollcallservicefails

      - alert: RollcallServiceSlow
        # What takes long every day is as it is to be, and below a second nobody has to get up.
        expr: |
          rollcall:service_p99_seconds > 1
          and rollcall:service_p99_seconds > 3 * quantile_over_time(0.5, rollcall:service_p99_seconds[1d])
          and rollcall:service_calls >= 2
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "One in a hundred calls to {{ $labels.service }} takes {{ $value | humanizeDuration }} or more"
          description: That is more than a second, and three times as long as is usual on the last day.
          hurts_users: "Yes: they wait."
          act_now: "Yes: it has lasted for ten minutes, and callers that wait hold up their own."
          first_step: "`rollcall calls {{ $labels.service }}` shows whether all instances are slow, or some."
          runbook: docs/operations/runbook.md#rollcallserviceslow

      - alert: RollcallServiceSuspect
        # After a restore all are suspects for a minute.
        expr: max by (cluster, service) (rollcall:service_health{reason=~"suspects|only_suspects"})
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "Suspects of {{ $labels.service }} are being served"
          description: >-
            Instances timed out, and are still served because the service has no healthy instance, or fewer than its
            `--minimum-healthy`. They are removed after the suspect timeout, five minutes by default.
          hurts_users: "Soon: calls to a suspect fail if it is dead, and it is removed even if it is alive."
          act_now: "No: suspects that callers can reach still work. RollcallServiceDown pages if most instances are affected."
          first_step: "`rollcall events --since 15m` shows what they share."
          runbook: docs/operations/runbook.md#rollcallservicesuspect

      - alert: RollcallServiceBelowExpected
        expr: max by (cluster, service) (rollcall:service_health{reason=~"below_expected|not_ready"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.service }} has too few instances UP"
          description: For ten minutes, {{ $labels.service }} has had fewer instances UP than expected, or only starting and draining ones.
          hurts_users: "Soon: the others carry their load."
          act_now: "No: at least half are UP, or the instances were drained or are still starting."
          first_step: "`rollcall why {{ $labels.service }}` says who left, when and why."
          runbook: docs/operations/runbook.md#rollcallserviceshort

      - alert: RollcallNoSpareMember
        # A cluster of one never has a spare: its operator has chosen that.
        expr: rollcall:failure_tolerance == 0 and count by (cluster) (up{job="rollcall"}) > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The next loss of a member stops the cluster
          description: So many voters are missing that all others are needed for a majority.
          hurts_users: "Soon: with the next loss nobody can join or leave the roll."
          act_now: "No: everything works. Do it today, and stop no other member before."
          first_step: "`rollcall status` names the member that is missing. Start it again."
          runbook: docs/operations/runbook.md#rollcallnosparemember

      - alert: RollcallMemberMissing
        # While changes stop, or would with the next loss, the alarms above say so.
        expr: rollcall:members_missing > 0 unless rollcall:failure_tolerance < 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "Missing for half an hour: {{ $value }} of the members"
          description: The cluster works without, and survives fewer losses, or serves fewer clients.
          hurts_users: "Soon: when more members are lost."
          act_now: "No: the next loss stops nothing."
          first_step: "`rollcall status` names the member that is missing. Start it again."
          runbook: docs/operations/runbook.md#rollcallmembermissing

      - alert: RollcallCallersBehind
        expr: sum by (cluster, state) (rollcall_callers{job="rollcall", state!="current"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} callers are {{ $labels.state }}"
          description: They watch the roll, and have not been told its newest changes for five minutes.
          hurts_users: "Soon: they call instances that are gone, and none that are new."
          act_now: "No: the SDK avoids instances that do not answer."
          first_step: "`rollcall services callers` names them, and the member that each is connected to."
          runbook: docs/operations/runbook.md#rollcallcallersbehind

      - alert: RollcallNearLimit
        expr: rollcall:limit_used > 0.8
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit: {{ $labels.limit }}"
          description: Past the limit the member refuses work, loses the lead or stops.
          hurts_users: "Soon: when the limit is reached."
          act_now: "No: there is still some room."
          first_step: "Look up the limit ({{ $labels.limit }}) in the runbook."
          runbook: docs/operations/runbook.md#rollcallnearlimit

      - alert: RollcallStateDiverged
        expr: max by (cluster) (increase(rollcall_digest_mismatches_total{job="rollcall"}[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: A member held another state than the majority
          description: It has left the cluster by itself, fetched the state of the others and come back.
          hurts_users: "Soon: whatever damaged its memory or disk may do so again."
          act_now: "No: what is wrong is served to nobody."
          first_step: "Look for `the state differs` in the logs of the members: the odd one says it. Test its memory and disk."
          runbook: docs/operations/runbook.md#rollcallstatediffers

      - alert: RollcallCertificateExpiring
        expr: |
          rollcall_certificate_expiry_seconds{job="rollcall"} < 14 * 86400
          or rollcall_certificate_expiry_seconds{job="rollcall"} and rollcall_certificate_refused == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of {{ $labels.instance }} is good for {{ $value | humanizeDuration }} more"
          description: It ends within two weeks, or there are newer files which the member cannot use.
          hurts_users: "Soon: once it has ended, neither members nor clients can connect to this member."
          act_now: "No: renew it this week."
          first_step: "`rollcall cert member NAME --renew`, then copy the files over the old ones."
          runbook: docs/operations/runbook.md#rollcallcertificateends

      - alert: RollcallTokenExpiring
        # Members decide which tokens count: docs/operations/access-control.md, "Tokens that expire".
        expr: max by (cluster) (rollcall_access_tokens_expiring{job="rollcall"}) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} access tokens expire soon, or have just expired"
          description: A token expires within two weeks, or has expired within the last day.
          hurts_users: "Soon: once it has expired, its clients are rejected and its instances leave the list."
          act_now: "No: rotate it before the time that `rollcall status` shows."
          first_step: "`rollcall status`, as an admin, names the tokens. Rotate each with `rollcall access token create NAME --replace`."
          runbook: docs/operations/runbook.md#rollcalltokenexpires

      - alert: RollcallBackupOld
        # The newest backup of any member counts.
        expr: |
          min by (cluster) (rollcall_backup_age_seconds{job="rollcall"} / rollcall_backup_interval_seconds) > 2
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: The last two backups are missing
          description: No member has taken a backup for more than twice the time that `--backup-every` says.
          hurts_users: "Soon: if all disks are lost, so are the changes since the last backup."
          act_now: "No: the members have everything."
          first_step: "Look for `no backup was taken` in the logs: the reason stands beside it."
          runbook: docs/operations/runbook.md#rollcallbackupold

      - alert: RollcallFrequentLeaderChanges
        expr: rollcall:elections - (rollcall:members_started or 0 * rollcall:elections) >= 3
        labels: { severity: info }
        annotations:
          summary: "{{ $value }} elections in a quarter of an hour, for which no member was started"
          description: Each cost the cluster half a second without changes.
          hurts_users: "No: nobody left the roll for it."
          act_now: "No: but something disturbs the leaders."
          first_step: "`rollcall doctor` looks at disks, processors and the ways between the members."
          runbook: docs/operations/runbook.md#rollcallleaderunsteady

      - alert: RollcallWatchdog
        expr: vector(1)
        labels: { severity: watchdog }
        annotations:
          summary: Alarms arrive
          description: Always there. Whoever receives it must raise the alarm when it stays away.
          hurts_users: "No: this says that monitoring works."
          act_now: "No: only when it stays away."
          first_step: "When it stays away: is Prometheus up, and does Alertmanager reach the outside?"
          runbook: docs/operations/runbook.md#rollcallwatchdog
