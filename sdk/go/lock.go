package rollcall

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// LockOptions configure the wait for a lock, a permit or leadership.
type LockOptions struct {
	// Try fails with [ErrTimeout] and the reason LOCK_HELD instead of waiting behind a holder.
	Try bool
	// LeaseTimeout is how long the place outlasts a client that has crashed or is cut off, from 2 s
	// to 10 min. Default: 10 s.
	LeaseTimeout time.Duration
}

// Held is a lock, a permit, leadership or an ephemeral node. Do the work under [Held.Context], and
// then call [Held.Release].
type Held struct {
	// Path is the holder's own node.
	Path string
	// FencingToken increases with each new holder. Pass it to whatever the lock protects.
	FencingToken uint64

	lease *lease
	epoch string
	try   bool
	// ctx is the context of the work, and wanted ends when that has returned.
	ctx, wanted         context.Context
	lose                context.CancelCauseFunc
	release             context.CancelFunc
	granted, done       chan struct{}
	isGranted, isBehind atomic.Bool
	// err is why the release has failed. It is set before done is closed.
	err *Error
}

// Lock waits for a lock until ctx ends. Each call is a contender of its own, also within one
// client. Once Lock has returned, the end of ctx has no effect.
func (c *Client) Lock(ctx context.Context, path string, options *LockOptions) (*Held, error) {
	return c.hold(ctx, &pb.HoldRequest{Path: path, Kind: pb.HoldKind_HOLD_KIND_LOCK}, orZero(options))
}

// Acquire waits for one of the limit permits of a semaphore, like [Client.Lock].
func (c *Client) Acquire(ctx context.Context, path string, limit int, options *LockOptions) (*Held, error) {
	permits := uint32(min(max(limit, 0), math.MaxInt32))
	return c.hold(ctx, &pb.HoldRequest{Path: path, Kind: pb.HoldKind_HOLD_KIND_SEMAPHORE, Limit: permits}, orZero(options))
}

// Campaign waits to become the leader of an election, like [Client.Lock]. Others see the value.
func (c *Client) Campaign(ctx context.Context, path string, value []byte, options *LockOptions) (*Held, error) {
	return c.hold(ctx, &pb.HoldRequest{Path: path, Kind: pb.HoldKind_HOLD_KIND_ELECTION, Value: value}, orZero(options))
}

// Leader returns the node of an election's leader, or fails with [ErrNoNode] if it has none.
func (c *Client) Leader(ctx context.Context, path string) (leader Node, err error) {
	for node, err := range c.List(ctx, path) {
		if err != nil {
			return Node{}, err
		}
		if node.Ephemeral && (leader.Path == "" || node.CreateRevision < leader.CreateRevision) {
			leader = node
		}
	}
	if leader.Path == "" {
		return leader, newError(ErrNoNode, "the election %s has no candidate", path)
	}
	return leader, nil
}

// CreateEphemeral creates a node that is deleted when it is released, the client closes, or its
// lease ends. It is never created again. Change its data with [Client.CompareAndSet].
func (c *Client) CreateEphemeral(ctx context.Context, path string, data []byte, options *CreateOptions) (*Held, error) {
	request := &pb.HoldRequest{Path: path, Kind: pb.HoldKind_HOLD_KIND_NODE, Value: data, Sequential: orZero(options).Sequential}
	return c.hold(ctx, request, LockOptions{Try: true})
}

func (c *Client) hold(ctx context.Context, request *pb.HoldRequest, options LockOptions) (*Held, error) {
	if err := cmp.Or(validate(request), validateLeaseTimeout(options.LeaseTimeout)); err != nil {
		return nil, err
	}
	request = proto.CloneOf(request)
	request.HeartbeatIntervalMs = heartbeatIntervalMs
	ctx, cancel := join(ctx, c.closing)
	defer cancel()
	if options.Try {
		ctx, cancel = withDefaultTimeout(ctx, callTimeout)
		defer cancel()
	}
	isNode := request.Kind == pb.HoldKind_HOLD_KIND_NODE
	for failures := 0; ; failures++ {
		if _, err := c.members.await(ctx); err != nil {
			return nil, err
		}
		h := c.newHeld(ctx, request, options)
		if err := c.start(&c.holders, func() { h.run(isNode) }); err != nil {
			return nil, err
		}
		select {
		case <-h.granted:
		case <-h.ctx.Done():
		case <-ctx.Done():
		}
		if ctx.Err() == nil && h.Context().Err() == nil {
			return h, nil
		}
		err, _ := errors.AsType[*Error](context.Cause(h.ctx))
		if h.release(); ctx.Err() != nil {
			err = newContextError(ctx, nil)
			err.OutcomeUnknown = isNode // The node can exist until the leave has arrived.
		} else if isPlaceGone(err) && !isNode {
			sleep(ctx, backoff(failures, backoffMin, backoffMax))
			continue
		}
		if h.isBehind.Load() && err.Code == ErrTimeout {
			err.Message, err.Reason = "another client holds "+request.Path, "LOCK_HELD"
			// The place should be gone before the caller tries again.
			select {
			case <-h.done:
			case <-time.After(farewellTimeout):
			}
		} else if options.Try && err.Code == ErrTimeout {
			err.Code, err.Message = ErrUnavailable, "the cluster has not responded in time about "+request.Path
		}
		return nil, err
	}
}

func (c *Client) newHeld(ctx context.Context, request *pb.HoldRequest, options LockOptions) *Held {
	l := c.newLease(options.LeaseTimeout)
	h := &Held{lease: l, try: options.Try, granted: make(chan struct{}), done: make(chan struct{})}
	h.ctx, h.lose = context.WithCancelCause(context.WithoutCancel(ctx))
	h.wanted, h.release = context.WithCancel(context.Background())
	l.onExpired = func() {
		if h.isGranted.Load() {
			h.lose(newLeaseError())
		}
	}
	l.open = func(ctx context.Context, api pb.CoordinationClient) (grpc.ClientStream, error) { return api.Hold(ctx) }
	l.build = func(lease *pb.LeaseRequest, isFirst bool) proto.Message {
		if request.Kind == pb.HoldKind_HOLD_KIND_NODE && h.Context().Err() != nil {
			lease.Leave = true // A new stream would otherwise create the lost node again.
			l.isLeaving.Store(true)
		}
		if !isFirst {
			return &pb.HoldRequest{Lease: lease}
		}
		first := proto.CloneOf(request)
		first.Lease = lease
		return first
	}
	return h
}

// run keeps the place until the work has returned. After a loss it stops renewing, so that a
// program that never calls Release blocks no other. An ephemeral node has no work to wait for.
func (h *Held) run(isNode bool) {
	defer close(h.done)
	l, c := h.lease, h.lease.client
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	unconfirmed := newError(ErrUnavailable, "the release is not confirmed, so it may take until the lease ends")
	unconfirmed.OutcomeUnknown = true
	defer context.AfterFunc(h.wanted, func() { l.leave(func() { cancel(unconfirmed) }) })()
	defer context.AfterFunc(c.closing, func() { h.lose(newClosedError()) })()
	defer context.AfterFunc(h.ctx, func() {
		if isNode {
			h.release()
		} else if errors.Is(context.Cause(h.ctx), ErrSessionExpired) {
			cancel(nil)
		}
	})()
	err := keepLease(ctx, l, h.handle)
	if err == nil {
		return
	}
	h.lose(err)
	waitCtx, stop := context.WithTimeout(c.ctx, l.timeout)
	defer stop()
	if context.Cause(ctx) == unconfirmed {
		h.err = unconfirmed
	} else if h.epoch != "" && (isNode || await(waitCtx, h.wanted.Done())) {
		_ = leaveLost[pb.HoldResponse](l)
	}
}

func (h *Held) handle(response *pb.HoldResponse) *Error {
	epoch := cmp.Or(response.ClusterEpoch, h.epoch)
	if h.isGranted.Load() && (!response.IsHolding || response.FencingToken != h.FencingToken || epoch != h.epoch) {
		if h.lease.isLeaving.Load() {
			return nil
		}
		return newError(ErrSessionExpired, "the node %s is gone", h.Path)
	}
	h.epoch = epoch
	h.lease.extend(response.Lease)
	h.isBehind.Store(!response.IsHolding)
	if !response.IsHolding && h.try {
		h.lose(newError(ErrTimeout, "it is held"))
	} else if response.IsHolding && !h.isGranted.Load() && h.lease.getRemaining() > 0 {
		h.Path, h.FencingToken = response.Node, response.FencingToken
		h.isGranted.Store(true)
		close(h.granted)
	}
	return nil
}

// Context ends when the holder must stop its work: it is lost or released, or the client closes.
// context.Cause says which. It has the values of the context that it was acquired with.
func (h *Held) Context() context.Context { return leaseContext{h.ctx, h.lease} }

// Release gives the place up, and waits up to 5 s for the confirmation. Call it once the work has
// stopped, also after a loss. It takes no context, so that a cancelled one cannot leave a lock
// behind. It may be called again, and never affects a later holder.
func (h *Held) Release() error {
	h.lose(newError(ErrAborted, "%s was released", h.Path))
	h.release()
	<-h.done
	return asError(h.err)
}
