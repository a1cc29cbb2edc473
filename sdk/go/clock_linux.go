package rollcall

import (
	"time"

	"golang.org/x/sys/unix"
)

// readClock returns the time since boot. Unlike Go's monotonic clock, it includes the time in which
// the machine was suspended, and in which a lease runs out all the same.
func readClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	return time.Duration(now.Nano())
}
