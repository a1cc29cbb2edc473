package rollcall

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// A member is one period in which the client uses an endpoint.
type member struct {
	endpoint string
	// Leases have their own connection, so that a large value cannot delay a renewal.
	data, leases *channel
	// ctx ends when the client moves on. Any stream that finds the member broken calls fail.
	ctx  context.Context
	fail context.CancelCauseFunc
	// writes is read-locked by each write in flight, which gets a moment to finish after a move.
	writes sync.RWMutex
	// flush asks for the last call report.
	flush chan struct{}
}

// members chooses the current member, which all calls and new streams use. It holds one stream to
// that member, which delivers the other members' addresses and carries the call reports.
type members struct {
	client     *Client
	configured []string
	// Only run uses these.
	learned  []string
	epoch    string
	lastSeen time.Time
	foreign  map[string]bool // the endpoints that have answered WRONG_CLUSTER since lastSeen

	mu      sync.Mutex
	current *member
	changed notifier
	// attempts counts the connections that were begun. The last failure is that of failedAttempt.
	attempts, failedAttempt int
	failure                 *Error
}

// await returns the current member. It fails if a member rejects the client, but not for an attempt
// from before the call, which may have used an older token.
func (ms *members) await(ctx context.Context) (*member, *Error) {
	for earlier := -1; ; {
		ms.mu.Lock()
		if earlier < 0 {
			earlier = ms.attempts
		}
		m, failure, isNew, changed := ms.current, ms.failure, ms.failedAttempt > earlier, ms.changed.next()
		ms.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			if m == nil && failure == nil {
				failure = newError(ErrUnavailable, "no member of %v has responded", ms.configured)
			}
			return nil, newContextError(ctx, failure)
		case m != nil && m.ctx.Err() == nil:
			return m, nil
		case isNew && failure != nil && failure.isRejection():
			return nil, new(*failure)
		}
		await(ctx, changed)
	}
}

// run tries all endpoints in turn, and backs off after each round.
func (ms *members) run() {
	ctx := ms.client.ctx
	ms.lastSeen, ms.foreign = time.Now(), map[string]bool{}
	tried := map[string]bool{}
	for rounds := 0; ctx.Err() == nil; {
		untried := slices.DeleteFunc(ms.listEndpoints(), func(e string) bool { return tried[e] })
		if len(untried) == 0 {
			sleep(ctx, backoff(rounds, backoffMin, backoffMax))
			rounds++
			clear(tried)
			continue
		}
		endpoint := untried[rand.N(len(untried))]
		if ms.use(endpoint) > stableTime {
			rounds = 0
			clear(tried)
		}
		tried[endpoint] = true
	}
}

func (ms *members) listEndpoints() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(ms.configured, ms.learned))))
}

// use makes an endpoint the current member until it fails, and returns for how long it was.
func (ms *members) use(endpoint string) (served time.Duration) {
	c := ms.client
	m := &member{endpoint: endpoint, data: c.newChannel(endpoint), leases: c.newChannel(endpoint)}
	m.flush = make(chan struct{}, 1)
	m.ctx, m.fail = context.WithCancelCause(c.ctx)
	ms.update(func() { ms.attempts++ })
	var stream grpc.BidiStreamingClient[pb.StreamRequest, pb.StreamResponse]
	var since time.Time
	err := receive(m.ctx, m, m.data, func(ctx context.Context) (_ grpc.ClientStream, err error) {
		if stream, err = pb.NewSessionsClient(m.data).Stream(ms.withEpoch(ctx, endpoint)); err == nil {
			_ = stream.Send(&pb.StreamRequest{HeartbeatIntervalMs: heartbeatIntervalMs, Label: c.label})
		}
		return stream, err
	}, func(response *pb.StreamResponse) *Error {
		err := ms.readItems(endpoint, response.Items)
		if err == nil && since.IsZero() && response.ClusterEpoch != "" {
			since, ms.epoch = time.Now(), response.ClusterEpoch
			ms.update(func() { ms.current, ms.failure = m, nil })
			c.background.Go(func() { c.reporter.run(m, stream) })
		}
		return err
	})
	m.fail(err)
	if !since.IsZero() {
		served, ms.lastSeen = time.Since(since), time.Now()
		clear(ms.foreign)
	}
	ms.recordFailure(endpoint, err)
	c.background.Go(m.close)
	return served
}

// withEpoch makes a member of another cluster reject the stream, unless the known cluster is gone.
// A learned address may have been given to any other cluster, so it never gets the exception.
func (ms *members) withEpoch(ctx context.Context, endpoint string) context.Context {
	isGone := time.Since(ms.lastSeen) > otherClusterDelay ||
		!slices.ContainsFunc(ms.configured, func(e string) bool { return !ms.foreign[e] })
	if ms.epoch == "" || isGone && slices.Contains(ms.configured, endpoint) {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, epochHeader, ms.epoch)
}

func (ms *members) readItems(endpoint string, items []*pb.StreamItem) *Error {
	for _, item := range items {
		if addresses := item.GetMembers(); addresses != nil {
			ms.learned = slices.DeleteFunc(addresses.Addresses, func(address string) bool {
				return address == "" || !ms.client.security.canDial(address)
			})
		}
		if stale := item.GetStale(); stale != nil && !stale.ClusterWide && len(ms.listEndpoints()) > 1 {
			return newError(ErrUnavailable, "the member %s is cut off from the leader", endpoint)
		}
	}
	return nil
}

func (ms *members) recordFailure(endpoint string, err *Error) {
	c := ms.client
	if err.Code == "WRONG_CLUSTER" {
		ms.foreign[endpoint] = true
	}
	if !err.isRejection() && err.Code != ErrUnavailable {
		err = newError(ErrUnavailable, "the member %s failed with %s: %s", endpoint, err.Code, err.Message)
	}
	ms.update(func() { ms.current, ms.failure, ms.failedAttempt = nil, err, ms.attempts })
	switch {
	case c.closing.Err() != nil:
	case errors.Is(err, ErrUnauthenticated):
		c.warn("the cluster rejects the token or certificate; retrying", err)
	case err.Reason != "" || time.Since(ms.lastSeen) > outageWarningTime:
		c.warn("no member is reachable; retrying", err)
	default:
		c.log.Debug("rollcall: trying another member", "endpoint", endpoint, "error", err)
	}
}

func (ms *members) update(change func()) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	change()
	ms.changed.notify()
}

// flushReports sends the last call report, and waits until the member has ended the stream.
func (ms *members) flushReports() {
	var m *member
	if ms.update(func() { m = ms.current }); m != nil && ms.client.reporter.hasCalls() {
		wake(m.flush)
		sleep(m.ctx, farewellTimeout)
	}
}

func (m *member) close() {
	m.leases.reset()
	timer := time.AfterFunc(farewellTimeout, m.data.reset)
	m.writes.Lock()
	defer m.writes.Unlock()
	timer.Stop()
	m.data.reset()
}
