package rollcall_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

// must returns the value of a call that the test expects to succeed.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expectEqual[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func expectError(t *testing.T, err, want error) *rollcall.Error {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
	typed, _ := errors.AsType[*rollcall.Error](err)
	return typed
}

// eventually waits for a condition. Its deadline only detects a hang.
func eventually(t *testing.T, isMet func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !isMet(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the condition was never met; goroutines:\n%s", strings.Join(listGoroutines(), "\n\n"))
		}
	}
}

func withTimeout(t *testing.T, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// listGoroutines returns the stacks of the goroutines of the SDK, gRPC and HTTP clients.
func listGoroutines() (stacks []string) {
	var dump strings.Builder
	pprof.Lookup("goroutine").WriteTo(&dump, 2)
	for stack := range strings.SplitSeq(dump.String(), "\n\n") {
		for _, name := range []string{"sdk/go.", "google.golang.org/grpc", "http.(*persistConn)"} {
			if strings.Contains(stack, name) {
				stacks = append(stacks, stack)
				break
			}
		}
	}
	return stacks
}

func listen(t *testing.T) net.Listener {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	return listener
}

// patient returns a context whose deadline replaces the SDK's default timeouts, which a slow
// machine can exceed.
func patient(t *testing.T) context.Context { return withTimeout(t, 5*time.Minute) }

type addressOnly struct {
	net.Listener
	address net.Addr
}

func (l addressOnly) Addr() net.Addr { return l.address }

// closedListener returns a listener whose port refuses connections. An outgoing connection occupies
// that port, so that no other test can listen on it.
func closedListener(t *testing.T) net.Listener {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn := must(dialer.Dial("tcp", listen(t).Addr().String()))
	t.Cleanup(func() { conn.Close() })
	return addressOnly{address: conn.LocalAddr()}
}

// serve registers an HTTP server until the client closes.
func serve(t *testing.T, client *rollcall.Client, service string, options *rollcall.RegisterOptions, handler http.HandlerFunc) *rollcall.Registration {
	registration := must(client.Register(context.Background(), service, listen(t), options))
	go registration.Serve(&http.Server{Handler: handler})
	return registration
}

func respondWith(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, text) }
}

// discover returns a view that lists count instances.
func discover(t *testing.T, client *rollcall.Client, service string, count int) *rollcall.View {
	view := must(client.Discover(patient(t), service, nil))
	eventually(t, func() bool { return len(view.Instances()) == count })
	return view
}

func readBody(response *http.Response, err error) string {
	defer must(response, err).Body.Close()
	return string(must(io.ReadAll(response.Body)))
}
