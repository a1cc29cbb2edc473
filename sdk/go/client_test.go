package rollcall_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
	"rollcall.invalid/rollcall.git/sdk/go/rollcalltest"
)

func TestConnectRejectsInvalidOptions(t *testing.T) {
	local := []string{closedListener(t).Addr().String()}
	for reason, options := range map[string]rollcall.Options{
		"":                    {Endpoints: local, Token: "rct_secret with spaces"},
		"PLAINTEXT_TOKEN":     {Endpoints: []string{"member.invalid:1"}, Token: "rct_secret"},
		"INVALID_TLS_OPTIONS": {Endpoints: local, CA: filepath.Join(t.TempDir(), "missing")},
	} {
		options.IgnoreEnvironment = true
		_, err := rollcall.Connect(&options)
		expectEqual(t, expectError(t, err, rollcall.ErrInvalidArgument).Reason, reason)
		expectEqual(t, strings.Contains(err.Error(), "rct_secret"), false)
	}
	_, err := rollcall.Connect(&rollcall.Options{Endpoints: []string{"no-port"}})
	expectError(t, err, rollcall.ErrInvalidArgument)
}

// This test counts goroutines, so it does not run in parallel with others.
func TestClientLifetime(t *testing.T) {
	cluster := rollcalltest.Start(t)

	t.Run("the endpoint file of a parent directory is found", func(t *testing.T) {
		dir := t.TempDir()
		os.MkdirAll(filepath.Join(dir, ".rollcall", "below"), 0o755)
		os.WriteFile(filepath.Join(dir, ".rollcall", "endpoint"), []byte(cluster.Endpoint+"\n"), 0o644)
		t.Chdir(filepath.Join(dir, ".rollcall", "below"))
		t.Setenv("ROLLCALL_ENDPOINTS", "")
		expectEqual(t, strings.TrimSpace(rollcall.FindEndpoints()), cluster.Endpoint)
		os.Chmod(filepath.Join(dir, ".rollcall", "endpoint"), 0o666)
		expectEqual(t, strings.TrimSpace(rollcall.FindEndpoints()) == cluster.Endpoint, false)
	})

	// etcd-io/etcd#6605, #5200.
	t.Run("no goroutine outlives Close", func(t *testing.T) {
		client, ctx := cluster.Connect(t), patient(t)
		serve(t, client, "leak", &rollcall.RegisterOptions{Checks: []rollcall.Check{{ID: "a", Probe: func(context.Context) error { return nil }}}}, respondWith("ok"))
		view := must(client.Discover(ctx, "leak", nil))
		view.Ready(ctx)
		readBody((&http.Client{Transport: view.Transport(nil)}).Get("http://leak/"))
		must(client.Value(ctx, "/leak/value"))
		must(client.CreateEphemeral(ctx, "/leak/node", nil, nil))
		must(client.Share(ctx, "/leak/group", []string{"a"}, func(context.Context, rollcall.OwnedKey) error { return nil }, nil))
		held := must(client.Lock(ctx, "/leak/lock", nil))
		context.AfterFunc(held.Context(), func() { held.Release() })
		go client.Lock(ctx, "/leak/lock", nil)
		go func() {
			for range client.Watch(ctx, "/leak", rollcall.ScopeSubtree) {
			}
		}()
		conn := must(grpc.NewClient("rollcall:///nothing", client.Resolver(), grpc.WithTransportCredentials(insecure.NewCredentials())))
		conn.Connect()
		client.Close()
		conn.Close()
		eventually(t, func() bool { return len(listGoroutines()) == 0 })
		other := cluster.Connect(t)
		discover(t, other, "leak", 0)
		_, err := other.Get(ctx, "/leak/node")
		expectError(t, err, rollcall.ErrNoNode)
		must(other.Lock(ctx, "/leak/lock", &rollcall.LockOptions{Try: true})).Release()
	})

	// etcd-io/etcd#13610, #6134.
	t.Run("ended watches, views and locks leave no goroutine in an open client", func(t *testing.T) {
		client := cluster.Connect(t)
		useAll := func() {
			for range client.Watch(t.Context(), "/churn", rollcall.ScopeNode) {
				break
			}
			must(client.Discover(t.Context(), "churn", nil)).Close()
			must(client.Lock(t.Context(), "/churn", nil)).Release()
		}
		useAll()
		before := len(listGoroutines())
		for range 20 {
			useAll()
		}
		eventually(t, func() bool { return len(listGoroutines()) <= before })
	})

	// curator-go/curator#4, go-zookeeper/zk#13.
	t.Run("Close races with itself and with calls", func(t *testing.T) {
		for round := range 10 {
			client, ctx := cluster.Connect(t), context.Background()
			var calls sync.WaitGroup
			for range 3 {
				calls.Go(func() { client.Put(ctx, "/race", nil) })
				calls.Go(func() { client.Discover(ctx, "race", nil) })
				calls.Go(func() { client.CreateEphemeral(ctx, "/race-", nil, &rollcall.CreateOptions{Sequential: true}) })
				calls.Go(func() { time.Sleep(time.Duration(round) * 3 * time.Millisecond); client.Close() })
			}
			calls.Wait()
			_, err := client.Get(ctx, "/race")
			expectError(t, err, rollcall.ErrClosed)
			_, err = client.Register(ctx, "race", listen(t), nil)
			expectError(t, err, rollcall.ErrClosed)
		}
		eventually(t, func() bool { return len(listGoroutines()) == 0 })
	})

	// etcd-io/etcd#6651, #7216.
	t.Run("contexts and Close end all waits while no member responds", func(t *testing.T) {
		for _, endpoint := range []string{closedListener(t).Addr().String(), listen(t).Addr().String()} {
			client := (&rollcalltest.Cluster{Endpoint: endpoint}).Connect(t)
			short := func() context.Context { return withTimeout(t, 30*time.Millisecond) }
			_, err := client.Put(short(), "/a", nil)
			expectEqual(t, expectError(t, err, rollcall.ErrUnavailable).OutcomeUnknown, false)
			expectError(t, err, context.DeadlineExceeded)
			_, err = client.Discover(short(), "a", nil)
			expectError(t, err, rollcall.ErrUnavailable)
			_, err = client.Register(short(), "a", listen(t), nil)
			expectError(t, err, rollcall.ErrUnavailable)
			_, err = client.Lock(short(), "/a", nil)
			expectError(t, err, rollcall.ErrUnavailable)
			_, err = client.Share(short(), "/a", nil, nil, nil)
			expectError(t, err, context.DeadlineExceeded)
			_, err = client.Register(withTimeout(t, 0), "a", listen(t), nil)
			expectError(t, err, rollcall.ErrUnavailable)
			time.AfterFunc(10*time.Millisecond, func() { client.Close() })
			for _, err = range client.WatchInstances(t.Context(), "a", nil) {
			}
			expectError(t, err, rollcall.ErrClosed)
		}
		eventually(t, func() bool { return len(listGoroutines()) == 0 })
	})
}
