package rollcall

import (
	"sync"
	"time"
)

const (
	// A wait is overdue after overdueFactor times the slowest recent response, or after overdueMin.
	overdueMin, overdueFactor = 250 * time.Millisecond, 2
	// Until a service has sent responsesMin responses, its calls may be long polls.
	responsesMin, overdueUnknown = 5, time.Minute
	latencyWindow                = time.Minute
)

// An overdueDetector reports an endpoint that has calls, and has responded to none for unusually
// long. The member then pings its server. All calls of a view share one timer.
type overdueDetector struct {
	report func(*endpoint)

	mu sync.Mutex
	// waits has the start of each endpoint's wait. The timer is set while it is not nil.
	waits map[*endpoint]time.Time
	// slowest covers the previous and the current window. Only a response starts a new one, so they
	// outlast an outage.
	slowest   [2]time.Duration
	windowEnd time.Time
	responses int
}

func (d *overdueDetector) startWait(e *endpoint) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waits == nil {
		d.waits = map[*endpoint]time.Time{}
		time.AfterFunc(overdueMin, d.check)
	}
	if _, isWaiting := d.waits[e]; !isWaiting {
		d.waits[e] = time.Now()
	}
}

// endWait is called when any call to the endpoint has its headers, or has ended.
func (d *overdueDetector) endWait(e *endpoint) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.waits, e)
}

// addResponse records the latency of a call that has not failed.
func (d *overdueDetector) addResponse(latency time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Until(d.windowEnd) < 0 {
		d.slowest, d.windowEnd = [2]time.Duration{d.slowest[1]}, time.Now().Add(latencyWindow)
	}
	d.slowest[1], d.responses = max(d.slowest[1], latency), min(d.responses+1, responsesMin)
}

func (d *overdueDetector) check() {
	d.mu.Lock()
	limit, delay := max(overdueMin, overdueFactor*max(d.slowest[0], d.slowest[1])), overdueMin
	if d.responses < responsesMin {
		limit = max(limit, overdueUnknown)
	}
	var overdue []*endpoint
	for e, since := range d.waits {
		if left := limit - time.Since(since); left > 0 {
			delay = min(delay, left)
		} else {
			overdue = append(overdue, e)
			delete(d.waits, e)
		}
	}
	if len(d.waits) > 0 {
		time.AfterFunc(delay, d.check)
	} else {
		d.waits = nil
	}
	d.mu.Unlock()
	for _, e := range overdue {
		d.report(e)
	}
}
