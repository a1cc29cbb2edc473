package rollcall

import "time"

const (
	// The default deadlines apply to a context that has none.
	callTimeout = 5 * time.Second
	loadTimeout = 10 * time.Second
	// shutdownTimeout leaves time for the rest of a shutdown within the 10 s that Docker allows.
	shutdownTimeout = 7 * time.Second
	// farewellTimeout bounds a last message, without which the cluster only needs longer.
	farewellTimeout = time.Second

	heartbeatIntervalMs = 1000
	silenceTimeout      = 3 * heartbeatIntervalMs * time.Millisecond
	// slowestLinkBytes is what the slowest supported link carries in a second.
	slowestLinkBytes = 16 << 10
	// transferTimeMax bounds how long other traffic on a connection excuses a stream's silence.
	transferTimeMax = 10 * time.Minute
	messageBytesMax = 16 << 20
	// windowBytes is the fixed HTTP/2 window, which fills a link of 300 Mbit/s with a round trip of
	// 100 ms. To size a window itself, gRPC would send a ping after almost every message.
	windowBytes = 4 << 20

	// A stream that has lasted for stableTime starts its backoff again.
	stableTime             = 5 * time.Second
	backoffMin, backoffMax = 50 * time.Millisecond, 2 * time.Second
	// otherClusterDelay is how long the known cluster must be gone before another is accepted.
	otherClusterDelay = 10 * time.Second
	outageWarningTime = 30 * time.Second
	warningInterval   = time.Minute

	// A member accepts no more than these.
	labelBytesMax, keyErrorBytesMax, checkOutputBytesMax = 256, 256, 4096
	reportRowsMax, activeRowsMax, failingKeysMax         = 200, 1000, 100
	signalBurstMax                                       = 5
)
