package rollcall

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

func TestAWaitIsReportedOnceWhenItIsOverdue(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		responses      int
		latency, limit time.Duration
	}{{4, ms, time.Minute}, {5, ms, 250 * ms}, {5, 400 * ms, 800 * ms}} {
		synctest.Test(t, func(t *testing.T) {
			hung, healthy, start := &endpoint{}, &endpoint{}, time.Now()
			reports := make(chan time.Duration, 10)
			d := overdueDetector{report: func(*endpoint) { reports <- time.Since(start) }}
			for range c.responses {
				d.addResponse(c.latency)
			}
			d.startWait(hung)
			d.startWait(healthy)
			time.Sleep(100 * ms)
			d.startWait(hung)
			d.endWait(healthy)
			time.Sleep(time.Hour)
			if count, first := len(reports), <-reports; count != 1 || first != c.limit {
				t.Errorf("%v: got %d reports, the first after %v", c, count, first)
			}
		})
	}
}

func TestASharedPenaltyNeedsACurrentListOfThreeInstances(t *testing.T) {
	countPicks := func(ids []string, isStale bool) (count int) {
		b := balancer{endpoints: map[string]*endpoint{}, routing: &pb.SplitRouting{}, isStale: isStale}
		b.penalized = map[string]bool{"a": true}
		for _, id := range ids {
			b.set(id, &Instance{State: StateUp, Weight: 100})
		}
		for range 30_000 {
			if b.pick(oldSide, func(*endpoint) bool { return true }).id == "a" {
				count++
			}
		}
		return count
	}
	ids := []string{"a", "b", "c"}
	counts := []int{countPicks(ids, false), countPicks(ids, true), countPicks(ids[:2], false)}
	if counts[0] > 0 || slices.Min(counts[1:]) < 9_000 {
		t.Errorf("the picks are %v, want 0, and about 10000 and 15000", counts)
	}
}
