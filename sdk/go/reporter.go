package rollcall

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

const (
	reportInterval = 10 * time.Second
	// A failure of a split's new version is reported early, so that a rollout can stop.
	earlyReportDelay, earlyReportInterval = time.Second, 5 * time.Second
	// Requests that a drain waits for are reported when they change, and repeated before they
	// expire.
	activeCheckInterval, activeRepeatInterval = 250 * time.Millisecond, 2 * time.Second
	// Beyond this many rows, calls are merged by service, which leaves room for those totals.
	instanceRowsMax = reportRowsMax * 3 / 4
)

// bucketBounds are the upper bounds of CallTimes.steps in microseconds. The last bucket has none.
var bucketBounds = func() (bounds [78]uint64) {
	for n := range bounds {
		bounds[n] = uint64(100 * math.Exp2(float64(n)/4))
	}
	return bounds
}()

type reportRow struct {
	service, stage, id string
	isNew              bool
}

type callTimes struct {
	failures, clientErrors, sumUs, maxUs uint64
	buckets                              [len(bucketBounds) + 1]uint32
}

// A reporter collects the statistics of balanced calls, for the web UI, rollouts and drains. It
// sends each call at most once.
type reporter struct {
	mu          sync.Mutex
	rows        map[reportRow]*callTimes
	due, sentAt time.Time
	// removed has the endpoints that are no longer picked, and still have calls in flight.
	removed map[*endpoint]bool
	// signals belongs to the latest stream.
	signals chan *pb.InstanceSignal
}

func newReporter() *reporter {
	return &reporter{rows: map[reportRow]*callTimes{}, removed: map[*endpoint]bool{}}
}

func (r *reporter) record(row reportRow, result outcome, latency time.Duration) {
	us := uint64(latency.Microseconds())
	bucket, _ := slices.BinarySearch(bucketBounds[:], us)
	r.mu.Lock()
	defer r.mu.Unlock()
	times := r.rows[row]
	if times == nil && len(r.rows) >= instanceRowsMax {
		row.id = ""
		times = r.rows[row]
	}
	if times == nil {
		if len(r.rows) == 0 {
			r.due = time.Now().Add(reportInterval)
		}
		times = &callTimes{}
		r.rows[row] = times
	}
	times.buckets[bucket]++
	times.sumUs, times.maxUs = times.sumUs+us, max(times.maxUs, us)
	if result == clientError {
		times.clientErrors++
	} else if result == failed {
		times.failures++
	}
	if result == failed && row.isNew {
		delay := max(earlyReportDelay, time.Until(r.sentAt.Add(earlyReportInterval)))
		r.due = time.Now().Add(min(delay, time.Until(r.due)))
	}
}

func (r *reporter) trackRemoved(e *endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removed[e] = true
}

// signal sends a signal at once, or drops it.
func (r *reporter) signal(signal *pb.InstanceSignal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case r.signals <- signal:
	default:
	}
}

func (r *reporter) hasCalls() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.rows) > 0
}

// run sends reports to a member for as long as it is current.
func (r *reporter) run(m *member, stream grpc.BidiStreamingClient[pb.StreamRequest, pb.StreamResponse]) {
	var lastActive map[[2]string][2]uint32
	var activeSentAt time.Time
	signals := make(chan *pb.InstanceSignal, signalBurstMax)
	r.mu.Lock()
	r.signals = signals
	r.mu.Unlock()
	for ticks, isLast := time.Tick(activeCheckInterval), false; !isLast; {
		select {
		case <-m.ctx.Done():
			return
		case <-m.flush:
			isLast = true
		case signal := <-signals:
			_ = stream.Send(&pb.StreamRequest{Signals: []*pb.InstanceSignal{signal}})
		case <-ticks:
		}
		request, active := &pb.StreamRequest{Calls: r.takeCalls(isLast)}, r.countActive()
		if !maps.Equal(active, lastActive) || len(active) > 0 && time.Since(activeSentAt) > activeRepeatInterval {
			request.ActiveRequests, lastActive, activeSentAt = &pb.ActiveRequestReport{}, active, time.Now()
			for name, counts := range active {
				row := &pb.InstanceRequests{Service: name[0], Id: name[1], Requests: counts[0], Responding: counts[1]}
				request.ActiveRequests.Instances = append(request.ActiveRequests.Instances, row)
			}
		}
		if (request.Calls != nil || request.ActiveRequests != nil) && stream.Send(request) != nil {
			return
		}
	}
	_ = stream.CloseSend()
}

// takeCalls returns a report if one is due. Rows that do not fit wait for the next one.
func (r *reporter) takeCalls(isLast bool) *pb.CallReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.rows) == 0 || !isLast && time.Now().Before(r.due) {
		return nil
	}
	r.sentAt, r.due = time.Now(), time.Now().Add(reportInterval)
	services, count := map[reportRow]*pb.ServiceCalls{}, 0
	for row, t := range r.rows {
		if count++; count > reportRowsMax {
			break
		}
		delete(r.rows, row)
		times := &pb.CallTimes{Failures: t.failures, ClientErrors: t.clientErrors, SumUs: t.sumUs, MaxUs: t.maxUs}
		for bucket, calls := range t.buckets {
			if calls > 0 {
				times.Steps = append(times.Steps, uint32(bucket), calls)
			}
		}
		key := reportRow{service: row.service, stage: row.stage}
		if services[key] == nil {
			services[key] = &pb.ServiceCalls{Service: row.service, Split: row.stage}
		}
		calls := &pb.InstanceCalls{Id: row.id, IsNew: row.isNew, Times: times}
		services[key].Instances = append(services[key].Instances, calls)
	}
	return &pb.CallReport{Services: slices.Collect(maps.Values(services))}
}

// countActive returns the active and the responding calls of removed endpoints, by service and ID.
func (r *reporter) countActive() map[[2]string][2]uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[[2]string][2]uint32{}
	for e := range r.removed {
		if active := e.active.Load(); active == 0 {
			delete(r.removed, e)
		} else if name := [2]string{e.service, e.id}; len(counts) < activeRowsMax {
			responding := min(e.responding.Load(), active)
			counts[name] = [2]uint32{counts[name][0] + uint32(active), counts[name][1] + uint32(responding)}
		}
	}
	return counts
}
