package rollcall_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
	"rollcall.invalid/rollcall.git/sdk/go/rollcalltest"
)

func TestResolver(t *testing.T) {
	t.Parallel()
	client, ctx := rollcalltest.Start(t).Connect(t), context.Background()
	start := func(t *testing.T, service string) *rollcall.Registration {
		server := grpc.NewServer()
		healthpb.RegisterHealthServer(server, health.NewServer())
		registration := must(client.Register(ctx, service, listen(t), &rollcall.RegisterOptions{Protocol: "grpc"}))
		go registration.Serve(server)
		return registration
	}
	dial := func(t *testing.T, target string, options ...grpc.DialOption) *grpc.ClientConn {
		conn := must(grpc.NewClient("rollcall:///"+target, append(options, client.Resolver(), grpc.WithTransportCredentials(insecure.NewCredentials()))...))
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	check := func(conn *grpc.ClientConn, options ...grpc.CallOption) error {
		_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, options...)
		return err
	}

	t.Run("no call fails while servers are replaced beside dead and silent ones", func(t *testing.T) {
		must(client.Register(ctx, "rolling", closedListener(t), nil))
		must(client.Register(ctx, "rolling", listen(t), nil))
		current, conn := start(t, "rolling"), dial(t, "rolling")
		load, stop := context.WithCancel(ctx)
		var callers sync.WaitGroup
		for range 4 {
			callers.Go(func() {
				for ; load.Err() == nil; time.Sleep(time.Millisecond) {
					if err := check(conn); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		for range 3 {
			next := start(t, "rolling")
			current.Close()
			current = next
		}
		stop()
		callers.Wait()
	})

	// grpc/grpc-go#5048.
	t.Run("an empty service fails calls at once, and serves those that wait", func(t *testing.T) {
		conn := dial(t, "empty")
		expectEqual(t, status.Code(check(conn)), codes.Unavailable)
		waiting := make(chan error)
		go func() { waiting <- check(conn, grpc.WaitForReady(true)) }()
		start(t, "empty")
		expectEqual(t, <-waiting, nil)
	})

	// grpc/grpc-go#6783, zeromicro/go-zero#4121.
	t.Run("a channel works again after it was idle", func(t *testing.T) {
		start(t, "idle")
		conn := dial(t, "idle", grpc.WithIdleTimeout(10*time.Millisecond))
		for range 10 {
			expectEqual(t, check(conn), nil)
			eventually(t, func() bool { return conn.GetState() == connectivity.Idle })
		}
	})

	t.Run("a named port is called, and an invalid target fails", func(t *testing.T) {
		ports := map[string]uint32{"admin": uint32(start(t, "hidden").Instance().Port)}
		must(client.Register(ctx, "named", closedListener(t), &rollcall.RegisterOptions{Ports: ports}))
		expectEqual(t, check(dial(t, "named?port=admin")), nil)
		expectEqual(t, status.Code(check(dial(t, "named"))), codes.Unavailable)
		expectEqual(t, status.Code(check(dial(t, ""))), codes.Unavailable)
	})
}
