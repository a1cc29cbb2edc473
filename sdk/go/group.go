package rollcall

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// An OwnedKey is one ownership of a key.
type OwnedKey struct {
	Key string
	// FencingToken increases with each new owner of the key.
	FencingToken uint64
}

// GroupOptions configure [Client.Share].
type GroupOptions struct {
	// Value is what the other participants see, such as an address.
	Value []byte
	// LeaseTimeout is how long the keys stay with a client that has crashed or is cut off, from 2 s
	// to 10 min. Default: 10 s.
	LeaseTimeout time.Duration
}

// A Group is this process's part in a group of workers that share keys.
type Group struct {
	client  *Client
	path    string
	options GroupOptions
	work    func(context.Context, OwnedKey) error
	ctx     context.Context
	cancel  context.CancelFunc
	// joined is closed by the first response. err is set before done is closed.
	joined, done chan struct{}
	err          *Error

	mu      sync.Mutex
	offer   *pb.KeyOffer
	current *participant
	// lastRuns has the newest run of each key that has not returned, also from an earlier
	// participant.
	lastRuns map[string]*keyRun
}

// Share joins a group, and calls work on a goroutine of its own for each key that the cluster
// assigns to this process. It returns once it has joined, and takes part until ctx ends or the
// group or the client is closed.
//
// work must return when its context ends, because its key moves only then. If it returns nil
// earlier, it keeps the key. If it fails or panics earlier, it is called again after a delay.
func (c *Client) Share(ctx context.Context, path string, keys []string, work func(context.Context, OwnedKey) error, options *GroupOptions) (*Group, error) {
	g := &Group{client: c, path: path, options: orZero(options), work: work, lastRuns: map[string]*keyRun{}}
	g.joined, g.done, g.options.Value = make(chan struct{}), make(chan struct{}), slices.Clone(g.options.Value)
	if err := cmp.Or(validate(&pb.ParticipateRequest{Path: path}), validateLeaseTimeout(g.options.LeaseTimeout)); err != nil {
		return nil, err
	}
	if err := g.SetKeys(keys); err != nil {
		return nil, err
	}
	g.ctx, g.cancel = join(ctx, c.closing)
	if err := c.start(&c.holders, g.run); err != nil {
		g.cancel()
		return nil, err
	}
	select {
	case <-g.joined:
		return g, nil
	case <-g.ctx.Done():
		g.mu.Lock()
		defer g.mu.Unlock()
		return nil, cmp.Or(g.err, newContextError(g.ctx, nil))
	}
}

// SetKeys replaces the keys that this process is willing to own. Those in both lists keep running.
// A list that the cluster rejects ends the group, with that error from [Group.Wait].
func (g *Group) SetKeys(keys []string) error {
	offer := &pb.KeyOffer{Keys: slices.Clone(keys)}
	if err := validate(offer); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.offer = offer; g.current != nil {
		wake(g.current.lease.send)
	}
	return nil
}

// Wait returns when all work has returned and this process has left the group, or when the client
// has closed. Its error is nil unless the cluster has ended the group, such as with [ErrDenied].
func (g *Group) Wait() error {
	<-g.done
	return asError(g.err)
}

// Close ends the work on all keys, hands them over, and returns like [Group.Wait]. Do not call it
// from that work, for which it waits.
func (g *Group) Close() error {
	g.cancel()
	return g.Wait()
}

// run takes part with a new secret whenever the last one's session or node is gone.
func (g *Group) run() {
	defer close(g.done)
	var earlier sync.WaitGroup
	defer earlier.Wait()
	defer g.cancel()
	for failures := 0; g.ctx.Err() == nil; failures++ {
		p, start := g.newParticipant(), time.Now()
		err := p.run()
		earlier.Go(func() {
			if await(g.client.ctx, p.whenIdle()) && err != nil && p.name != "" && !p.lease.isLeaving.Load() {
				_ = leaveLost[pb.ParticipateResponse](p.lease)
			}
		})
		if err != nil && g.ctx.Err() == nil && !isPlaceGone(err) {
			g.mu.Lock()
			g.err = err
			if g.mu.Unlock(); p.name != "" {
				g.client.log.Error("rollcall: this process has left a group", "path", g.path, "error", err)
			}
			return
		}
		if time.Since(start) > stableTime {
			failures = 0
		}
		sleep(g.ctx, backoff(failures, backoffMin, backoffMax))
	}
}
