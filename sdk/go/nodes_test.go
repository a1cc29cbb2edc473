package rollcall_test

import (
	"context"
	"fmt"
	"iter"
	"testing"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
	"rollcall.invalid/rollcall.git/sdk/go/rollcalltest"
)

func TestNodes(t *testing.T) {
	t.Parallel()
	client, ctx := rollcalltest.Start(t).Connect(t), patient(t)

	t.Run("a failed compare-and-set is typed and not applied", func(t *testing.T) {
		node := must(client.Put(ctx, "/cas/a/b", []byte("1")))
		must(client.CompareAndSet(ctx, node.Path, []byte("2"), node.Version))
		_, err := client.CompareAndSet(ctx, node.Path, []byte("3"), node.Version)
		expectEqual(t, expectError(t, err, rollcall.ErrBadVersion).OutcomeUnknown, false)
		expectEqual(t, string(must(client.Get(ctx, node.Path)).Data), "2")
		expectError(t, client.Delete(ctx, "/cas", nil), rollcall.ErrNotEmpty)
	})

	t.Run("invalid paths are rejected, and disturb no other stream", func(t *testing.T) {
		value := must(client.Value(ctx, "/other"))
		// A busy member can also make the value stale for a moment, but not in every round.
		eventually(t, func() bool {
			changed := value.Changed()
			for _, path := range []string{"/\xff", "relative", ""} {
				_, err := client.Put(ctx, path, nil)
				expectEqual(t, expectError(t, err, rollcall.ErrInvalidArgument).OutcomeUnknown, false)
				_, err = client.Value(ctx, path)
				expectError(t, err, rollcall.ErrInvalidArgument)
				_, err = client.Lock(ctx, path, nil)
				expectError(t, err, rollcall.ErrInvalidArgument)
				_, err = client.Share(ctx, path, nil, nil, nil)
				expectError(t, err, rollcall.ErrInvalidArgument)
			}
			return value.Changed() == changed && !value.Stale()
		})
	})

	t.Run("a value follows its node, and returns copies", func(t *testing.T) {
		value := must(client.Value(ctx, "/flag"))
		changed := value.Changed()
		must(client.Put(ctx, "/flag", []byte("on")))
		<-changed
		eventually(t, func() bool { _, exists := value.Get(); return exists })
		data, _ := value.Get()
		data[0] = 'x'
		data, _ = value.Get()
		expectEqual(t, string(data), "on")
		client.Delete(ctx, "/flag", nil)
		eventually(t, func() bool { _, exists := value.Get(); return !exists })
	})

	t.Run("a blocked loop delays no other watch, and then misses nothing", func(t *testing.T) {
		next, stop := iter.Pull2(client.Watch(ctx, "/slow", rollcall.ScopeNode))
		defer stop()
		next()
		value := must(client.Value(ctx, "/slow"))
		const last = 40
		for i := range last + 1 {
			must(client.Put(ctx, "/slow", fmt.Appendf(nil, "%64000d", i)))
		}
		eventually(t, func() bool { data, _ := value.Get(); return string(data) == fmt.Sprintf("%64000d", last) })
		for version := -1; version < last; {
			event, err, _ := next()
			if must(event, err).Type == rollcall.EventSnapshot {
				version = int(event.Nodes[0].Version)
			} else if event.Node.Path != "" {
				version++
				expectEqual(t, int(event.Node.Version), version)
			}
		}
	})

	// go-zookeeper/zk#145, samuel/go-zookeeper#15.
	t.Run("a loop that panics gets its panic, and one that is cancelled an error", func(t *testing.T) {
		func() {
			defer func() { expectEqual(t, recover(), any("in the loop")) }()
			for range client.Watch(ctx, "/panic", rollcall.ScopeNode) {
				panic("in the loop")
			}
		}()
		watchCtx, cancel := context.WithCancel(ctx)
		defer cancel()
		var err error
		for _, err = range client.Watch(watchCtx, "/panic", rollcall.ScopeNode) {
			cancel()
		}
		expectError(t, err, context.Canceled)
	})
}
