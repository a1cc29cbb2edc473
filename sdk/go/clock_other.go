//go:build !linux

package rollcall

import "time"

// readClock returns a positive monotonic time.
func readClock() time.Duration { return time.Since(processStart) + time.Second }
