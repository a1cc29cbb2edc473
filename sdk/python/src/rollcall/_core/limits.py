"""The limits and fixed times of the SDK. Times are in seconds."""

CALL_TIMEOUT = 5.0
READY_TIMEOUT = 10.0
HEARTBEAT_MS = 1000
# A member that misses three heartbeats is hung.
SILENCE_MAX = 3.0
# A large message extends that time, down to a link of 128 kbit/s.
SLOWEST_BYTES_PER_SECOND = 16 * 1024
# A stream waits this much longer while other traffic may fill its connection.
CONGESTION_MAX = 60.0
MESSAGE_BYTES_MAX = 16 * 1024 * 1024
# A client adopts another cluster once its own has been absent for this long.
EPOCH_TIMEOUT = 10.0
# A failover is routine, so only a longer outage is logged.
OUTAGE_WARNING_DELAY = 30.0

# grpcio needs threads for each stream, which wake ten times per second. From about 1,000 streams
# on, they occupy the interpreter, and leases are renewed too late. Both limits are for a process.
LEASES_MAX = 250
SUBSCRIPTIONS_MAX = 500

# A watch whose consumer is this far behind pauses. Each event counts for at least 4 KiB.
WATCH_BACKLOG_BYTES_MAX = 16 * 1024 * 1024
EVENT_OVERHEAD_BYTES = 4096

DRAIN_CONFIRMATION_TIMEOUT = 3.0
UNCONFIRMED_DRAIN_WAIT = 0.25
SUCCESSOR_TIMEOUT = 20.0
# A worker that has no signal this long after another is not stopping with it.
WORKER_SIGNAL_DELAY = 2.0
WORKER_POLL_INTERVAL = 0.1
LABEL_BYTES_MAX = 256
CHECK_OUTPUT_BYTES_MAX = 4096
# The time that work under a lock or key gets to return when the client closes.
SHUTDOWN_TIMEOUT = 7.0
LEASE_TIMEOUT = 10.0

# A member drops a report with more rows. The last quarter is left for merged rows.
REPORT_ROWS_MAX = 200
REPORT_INSTANCE_ROWS_MAX = 150
ACTIVE_REQUEST_ROWS_MAX = 1000
FAILING_KEYS_MAX = 100

CONNECT_TIMEOUT = 2.0
UNSENT_ATTEMPTS_MAX = 10
SENT_ATTEMPTS_MAX = 3
# This is below the 5 s after which uvicorn and Node.js close an idle connection.
IDLE_CONNECTION_TIMEOUT = 4.0
# A transport keeps idle connections to this many instances, within the usual 1,024 descriptors.
IDLE_POOLS_MAX = 256
