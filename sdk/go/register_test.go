package rollcall_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
	"rollcall.invalid/rollcall.git/sdk/go/rollcalltest"
)

func TestRegistration(t *testing.T) {
	t.Parallel()
	client, ctx := rollcalltest.Start(t).Connect(t), patient(t)
	awaitState := func(t *testing.T, view *rollcall.View, state rollcall.State) {
		eventually(t, func() bool { list := view.Instances(); return len(list) == 1 && list[0].State == state })
	}

	t.Run("Serve drains when its context ends, and finishes the active request", func(t *testing.T) {
		lifetime, cancel := context.WithCancel(ctx)
		defer cancel()
		registration := must(client.Register(lifetime, "drain", listen(t), nil))
		served := make(chan error)
		go func() {
			served <- registration.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				cancel()
				<-registration.Done()
				respondWith("late")(w, r)
			})})
		}()
		view := discover(t, client, "drain", 1)
		expectEqual(t, readBody((&http.Client{Transport: view.Transport(nil)}).Get("http://drain/")), "late")
		expectEqual(t, <-served, nil)
		discover(t, client, "drain", 0)
	})

	t.Run("Serve aborts a request that outlasts the shutdown", func(t *testing.T) {
		registration := must(client.Register(ctx, "abort", listen(t), &rollcall.RegisterOptions{ShutdownTimeout: time.Millisecond}))
		go http.Get(registration.Instance().URL)
		expectError(t, registration.Serve(&http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			registration.Close()
			<-r.Context().Done()
		})}), rollcall.ErrTimeout)
	})

	t.Run("a probe that panics or hangs fails its check, and never overlaps itself", func(t *testing.T) {
		var mode, running atomic.Int32
		serve(t, client, "probe", &rollcall.RegisterOptions{Checks: []rollcall.Check{{
			ID: "a", Interval: 5 * time.Millisecond, Timeout: 20 * time.Millisecond,
			Probe: func(context.Context) error {
				defer running.Add(-1)
				if running.Add(1) > 1 {
					t.Error("the probe runs twice")
				}
				for mode.Load() == 2 {
					time.Sleep(time.Millisecond)
				}
				if mode.Load() == 0 {
					panic("in the probe")
				}
				return nil
			},
		}}}, respondWith(""))
		view := discover(t, client, "probe", 1)
		awaitState(t, view, rollcall.StateStarting)
		mode.Store(1)
		awaitState(t, view, rollcall.StateUp)
		mode.Store(0)
		awaitState(t, view, rollcall.StateDown)
		mode.Store(1)
		awaitState(t, view, rollcall.StateUp)
		mode.Store(2)
		defer mode.Store(1)
		eventually(t, func() bool { list := view.Instances(); return len(list) == 0 || len(list[0].Reasons) > 0 })
	})

	t.Run("a replaced instance returns with its latest state when its ID is free", func(t *testing.T) {
		first := serve(t, client, "replaced", &rollcall.RegisterOptions{ID: "a", Starting: true}, respondWith(""))
		_, err := client.Register(ctx, "replaced", listen(t), &rollcall.RegisterOptions{ID: "a"})
		expectError(t, err, rollcall.ErrIDInUse)
		second := serve(t, client, "replaced", &rollcall.RegisterOptions{ID: "a", Takeover: true}, respondWith(""))
		eventually(t, func() bool { return first.SetReady(ctx) != nil })
		view := discover(t, client, "replaced", 1)
		expectEqual(t, view.Instances()[0].Port, second.Instance().Port)
		second.Close()
		eventually(t, func() bool {
			list := view.Instances()
			return len(list) == 1 && list[0].Port == first.Instance().Port && list[0].State == rollcall.StateUp
		})
	})

	t.Run("a rejected check leaves the instance registered", func(t *testing.T) {
		registration := serve(t, client, "invalid", nil, respondWith(""))
		expectError(t, registration.ReportCheck(ctx, "a", "fine", ""), rollcall.ErrInvalidArgument)
		expectError(t, registration.ReportCheck(ctx, "", rollcall.CheckPassing, ""), rollcall.ErrInvalidArgument)
		expectEqual(t, registration.ReportCheck(ctx, "a", rollcall.CheckCritical, "\xff"), nil)
		awaitState(t, discover(t, client, "invalid", 1), rollcall.StateDown)
		expectEqual(t, registration.Err(), nil)
	})
}
