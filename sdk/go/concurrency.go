package rollcall

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"time"
)

// A notifier wakes all goroutines that wait for a change. Its owner's mutex guards it.
type notifier struct{ channel chan struct{} }

// next returns a channel that the next notify closes.
func (n *notifier) next() <-chan struct{} {
	if n.channel == nil {
		n.channel = make(chan struct{})
	}
	return n.channel
}

func (n *notifier) notify() {
	if n.channel != nil {
		close(n.channel)
		n.channel = nil
	}
}

// wake signals a channel with a capacity of one, and never blocks.
func wake(channel chan<- struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}

// await reports whether channel became ready before ctx ended.
func await[T any](ctx context.Context, channel <-chan T) bool {
	select {
	case <-channel:
		return true
	case <-ctx.Done():
		return false
	}
}

func sleep(ctx context.Context, delay time.Duration) bool { return await(ctx, time.After(delay)) }

// backoff returns a delay that doubles with each failure, less up to half for jitter.
func backoff(failures int, first, limit time.Duration) time.Duration {
	delay := min(first<<min(failures, 16), limit)
	return delay - rand.N(delay/2)
}

// join returns a context that also ends with other, for the same cause.
func join(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if other.Err() != nil {
		cancel(context.Cause(other))
	}
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return ctx, func() { stop(); cancel(nil) }
}

// withDefaultTimeout sets a timeout unless ctx has a deadline.
func withDefaultTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, d)
}

// callRecovering runs a function of the program and turns a panic into an error, because the
// program cannot recover on a goroutine that it has not started.
func callRecovering(fn func() error, c *Client) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
			c.warn("a function has panicked", fmt.Errorf("%w\n%s", err, debug.Stack()))
		}
	}()
	return fn()
}
