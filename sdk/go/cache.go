package rollcall

import (
	"context"
	"sync"
)

// A cache is the part that a [View] and a [Value] share: a watch that runs in the background.
type cache struct {
	// ctx ends when the watch has, with an *Error as its cause.
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan struct{}

	mu                sync.Mutex
	isLoaded, isStale bool
	changed           notifier
}

// start runs watch until the cache or the client is closed, and then onClosed.
func (k *cache) start(c *Client, watch func(context.Context) *Error, onClosed func()) *Error {
	k.ctx, k.cancel = context.WithCancelCause(c.ctx)
	k.done = make(chan struct{})
	return c.start(&c.background, func() {
		defer close(k.done)
		err := watch(k.ctx)
		if k.ctx.Err() == nil && k.isLoaded {
			c.warn("a view or value has stopped for good", err)
			<-k.ctx.Done() // Its last data remains in use.
		}
		k.cancel(err)
		k.update(func() { k.isStale = true; onClosed() })
	})
}

func (k *cache) update(change func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change()
	k.changed.notify()
}

// awaitState waits until isMet, which runs under the mutex, returns true.
func (k *cache) awaitState(ctx context.Context, isMet func() bool) *Error {
	for {
		k.mu.Lock()
		ok, changed := isMet(), k.changed.next()
		k.mu.Unlock()
		switch {
		case k.ctx.Err() != nil:
			return context.Cause(k.ctx).(*Error)
		case ok:
			return nil
		case !await(ctx, changed):
			return newContextError(ctx, nil)
		}
	}
}

// awaitLoad waits for the first data, or closes the cache. A timeout names the member's failure, if
// that is the cause.
func (k *cache) awaitLoad(ctx context.Context, c *Client) *Error {
	ctx, cancel := withDefaultTimeout(ctx, loadTimeout)
	defer cancel()
	err := k.awaitState(ctx, func() bool { return k.isLoaded })
	if err != nil && ctx.Err() != nil {
		_, err = c.members.await(ctx)
	}
	if err != nil {
		k.Close()
	}
	return err
}

// Stale reports whether changes may be late, because no member with a quorum is connected. The last
// known data remains available.
func (k *cache) Stale() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.isStale
}

// Changed returns a channel that is closed when the data or its staleness next changes. Call it
// before you read, so that you miss no change. After Close, it is never closed.
func (k *cache) Changed() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.changed.next()
}

// Close ends the watch. It may be called again, and always returns nil.
func (k *cache) Close() error {
	k.cancel(newClosedError())
	<-k.done
	return nil
}
