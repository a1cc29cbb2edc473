package rollcall_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
	"rollcall.invalid/rollcall.git/sdk/go/rollcalltest"
)

func countChildren(t *testing.T, client *rollcall.Client, path string) (count int) {
	for _, err := range client.List(t.Context(), path) {
		if err == nil {
			count++
		}
	}
	return count
}

func TestLocks(t *testing.T) {
	t.Parallel()
	client, ctx := rollcalltest.Start(t).Connect(t), patient(t)

	t.Run("the goroutines of one client exclude each other", func(t *testing.T) {
		var holders atomic.Int32
		var lastToken atomic.Uint64
		var workers sync.WaitGroup
		for range 20 {
			workers.Go(func() {
				held := must(client.Lock(ctx, "/mutex", nil))
				defer held.Release()
				if holders.Add(1) != 1 || lastToken.Swap(held.FencingToken) >= held.FencingToken {
					t.Error("a holder overlaps another, or has a lower token")
				}
				time.Sleep(time.Millisecond)
				holders.Add(-1)
			})
		}
		workers.Wait()
	})

	// etcd-io/etcd#10111.
	t.Run("a wait whose context ends fails, and leaves no place behind", func(t *testing.T) {
		defer must(client.Lock(ctx, "/wait", nil)).Release()
		_, err := client.Lock(ctx, "/wait", &rollcall.LockOptions{Try: true})
		expectEqual(t, expectError(t, err, rollcall.ErrTimeout).Reason, "LOCK_HELD")
		for i := range 20 {
			_, err = client.Lock(withTimeout(t, time.Duration(i)*time.Millisecond), "/wait", &rollcall.LockOptions{LeaseTimeout: time.Minute})
			expectError(t, err, context.DeadlineExceeded)
		}
		eventually(t, func() bool { return countChildren(t, client, "/wait") == 1 })
	})

	// etcd-io/etcd#22082.
	t.Run("a lock outlasts the context of its wait, and a second Release spares its successor", func(t *testing.T) {
		waitCtx, cancel := context.WithCancel(ctx)
		first := must(client.Lock(waitCtx, "/again", nil))
		cancel()
		expectEqual(t, first.Context().Err(), nil)
		expectEqual(t, first.Release(), nil)
		second := must(client.Lock(ctx, "/again", &rollcall.LockOptions{Try: true}))
		defer second.Release()
		expectEqual(t, first.Release(), nil)
		must(client.Get(ctx, second.Path))
	})

	// etcd-io/etcd#11429, #19597.
	t.Run("a waiter whose node is deleted waits again, and a holder loses its lock", func(t *testing.T) {
		first := must(client.Lock(ctx, "/deleted", nil))
		granted := make(chan *rollcall.Held)
		go func() { granted <- must(client.Lock(ctx, "/deleted", nil)) }()
		eventually(t, func() bool { return countChildren(t, client, "/deleted") == 2 })
		client.Delete(ctx, "/deleted", &rollcall.DeleteOptions{Recursive: true})
		<-first.Context().Done()
		first.Release()
		second := <-granted
		defer second.Release()
		must(client.Get(ctx, second.Path))
	})

	t.Run("work that fails or panics runs again with its token, and one that is stuck keeps its key", func(t *testing.T) {
		calls, unblock := make(chan rollcall.OwnedKey), make(chan struct{})
		count := 0
		group := must(client.Share(ctx, "/group", []string{"a"}, func(_ context.Context, key rollcall.OwnedKey) error {
			calls <- key
			if count++; count == 1 {
				panic("in the work")
			} else if count == 2 {
				return errors.New("invalid text: \xff")
			}
			<-unblock
			return nil
		}, nil))
		first := <-calls
		expectEqual(t, <-calls, first)
		expectEqual(t, <-calls, first)
		successor := must(client.Share(ctx, "/group", []string{"a"}, func(_ context.Context, key rollcall.OwnedKey) error {
			calls <- key
			return nil
		}, nil))
		defer successor.Close()
		go group.Close()
		select {
		case <-calls:
			t.Fatal("the key has moved while its work runs")
		case <-time.After(300 * time.Millisecond):
		}
		close(unblock)
		expectEqual(t, (<-calls).FencingToken > first.FencingToken, true)
		expectEqual(t, group.Wait(), nil)
	})
}
