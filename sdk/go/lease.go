package rollcall

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

const defaultLeaseTimeout = 10 * time.Second

// A lease keeps one place in a queue of the Coordination service, on any member.
type lease struct {
	client  *Client
	secret  []byte
	timeout time.Duration
	// send asks for a message, apart from the renewals.
	send chan struct{}
	// expires is the time of readClock until which the client may rely on its place.
	expires              atomic.Int64
	timer                *time.Timer
	wasOpened, isLeaving atomic.Bool
	// onExpired is called whenever check finds that the lease has ended.
	onExpired func()

	// open starts a stream, and build returns its first or a later message.
	open  func(context.Context, pb.CoordinationClient) (grpc.ClientStream, error)
	build func(lease *pb.LeaseRequest, isFirst bool) proto.Message
}

func (c *Client) newLease(timeout time.Duration) *lease {
	timeout = cmp.Or(timeout, defaultLeaseTimeout)
	l := &lease{client: c, secret: []byte(rand.Text()), timeout: timeout, send: make(chan struct{}, 1)}
	l.timer = time.AfterFunc(math.MaxInt64, l.watchClock)
	return l
}

func validateLeaseTimeout(timeout time.Duration) *Error {
	if timeout != 0 && (timeout < 2*time.Second || timeout > 10*time.Minute) {
		return newError(ErrInvalidArgument, "LeaseTimeout is %v; use 2 s to 10 min", timeout)
	}
	return nil
}

// extend records a confirmed renewal, whose number is the time at which it was sent, in
// microseconds. A lease that has run out meanwhile is reported first.
func (l *lease) extend(confirmed *pb.Lease) {
	l.check()
	sent := time.Duration(confirmed.GetRenewal()) * time.Microsecond
	l.expires.Store(max(l.expires.Load(), int64(sent+milliseconds(confirmed.GetDurationMs()))))
	l.watchClock()
}

// watchClock reports the end of the lease. Timers stand still during a suspend, so it sets no long
// one.
func (l *lease) watchClock() {
	if remaining := l.getRemaining(); remaining > 0 {
		l.timer.Reset(min(remaining, time.Second))
	} else {
		l.onExpired()
	}
}

func (l *lease) getRemaining() time.Duration { return time.Duration(l.expires.Load()) - readClock() }

func (l *lease) check() {
	if l.getRemaining() <= 0 {
		l.onExpired()
	}
}

func newLeaseError() *Error {
	return newError(ErrSessionExpired, "the lease has ended, because the cluster has not renewed it in time")
}

// isPlaceGone reports whether a new secret is needed.
func isPlaceGone(err *Error) bool {
	return err.isAny(ErrSessionExpired, ErrNoNode, "NO_SESSION", "WRONG_CLUSTER")
}

// isFinal says whether a stream's failure ends the place. A token may yet be replaced.
func (l *lease) isFinal(err *Error) bool {
	hasPlace := l.expires.Load() > 0
	return !err.Retryable && !(hasPlace && err.Code == ErrUnauthenticated) && err.Code != "MOVED"
}

// keepLease renews a lease until ctx ends or a stream fails for good. It returns nil once the
// member has confirmed a leave.
func keepLease[R any, P response[R]](ctx context.Context, l *lease, handle func(P) *Error) *Error {
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	defer l.timer.Stop()
	return l.client.keepOpen(ctx, func(ctx context.Context, m *member) *Error {
		err := receive(ctx, m, m.leases, func(ctx context.Context) (grpc.ClientStream, error) {
			stream, err := l.open(ctx, pb.NewCoordinationClient(m.leases))
			if err == nil {
				goroutines.Go(func() { l.sendRequests(ctx, stream) })
			}
			return stream, err
		}, handle)
		if l.isLeaving.Load() && errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}, l.isFinal)
}

func (l *lease) sendRequests(ctx context.Context, stream grpc.ClientStream) {
	l.wasOpened.Store(true)
	renewals := time.Tick(l.timeout / 5)
	for isFirst := true; ; isFirst = false {
		request := &pb.LeaseRequest{Renewal: uint64(readClock().Microseconds()), Leave: l.isLeaving.Load()}
		if isFirst {
			request.Secret, request.TimeoutMs, request.Label = l.secret, uint32(l.timeout.Milliseconds()), l.client.label
		}
		if stream.SendMsg(l.build(request, isFirst)) != nil || request.Leave {
			return
		}
		select {
		case <-renewals:
		case <-l.send:
		case <-ctx.Done():
			return
		}
	}
}

// leave gives the place up, and calls cancel if the cluster has not confirmed that in time.
func (l *lease) leave(cancel func()) {
	l.isLeaving.Store(true)
	wake(l.send)
	if l.wasOpened.Load() {
		time.AfterFunc(min(l.timeout, callTimeout), cancel)
	} else {
		cancel()
	}
}

// leaveLost gives up a place whose stream has ended, so that its successor need not wait.
func leaveLost[R any, P response[R]](l *lease) *Error {
	ctx, cancel := context.WithCancel(l.client.ctx)
	defer cancel()
	l.leave(cancel)
	return keepLease(ctx, l, func(P) *Error { return nil })
}

// A leaseContext checks the clock when it is read. After a pause of the process, the program may
// run before the timer that ends the context.
type leaseContext struct {
	context.Context
	lease *lease
}

func (c leaseContext) Done() <-chan struct{} { c.check(); return c.Context.Done() }
func (c leaseContext) Err() error            { c.check(); return c.Context.Err() }

func (c leaseContext) check() {
	if c.Context.Err() == nil {
		c.lease.check()
	}
}
