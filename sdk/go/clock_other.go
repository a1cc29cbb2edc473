//go:build !linux

package rollcall

import "time"

var clockStart = time.Now().Add(-time.Second)

// readClock returns a positive monotonic time.
func readClock() time.Duration { return time.Since(clockStart) }
