package rollcall_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
	"rollcall.invalid/rollcall.git/sdk/go/rollcalltest"
)

// A streamBody cannot be read twice, or after Close.
type streamBody struct {
	reader io.Reader
	closes atomic.Int32
}

func (b *streamBody) Close() error { b.closes.Add(1); return nil }

func (b *streamBody) Read(buffer []byte) (int, error) {
	if b.closes.Load() > 0 {
		return 0, io.ErrClosedPipe
	}
	return b.reader.Read(buffer)
}

type writeCounter struct {
	net.Conn
	writes *atomic.Int32
}

func (c writeCounter) Write(buffer []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(buffer)
}

func echo(w http.ResponseWriter, r *http.Request) { w.Write(must(io.ReadAll(r.Body))) }

func TestTransport(t *testing.T) {
	t.Parallel()
	client, ctx := rollcalltest.Start(t).Connect(t), context.Background()
	newClient := func(t *testing.T, service string, count int) *http.Client {
		return &http.Client{Transport: discover(t, client, service, count).Transport(nil)}
	}
	heavy := &rollcall.RegisterOptions{Weight: new(1000)}

	// opensearch-project/opensearch-go#541, apex/up#313.
	t.Run("a streamed POST that reaches no instance goes to another, and is closed once", func(t *testing.T) {
		serve(t, client, "unsent", nil, echo)
		must(client.Register(ctx, "unsent", closedListener(t), heavy))
		caller := newClient(t, "unsent", 2)
		for range 50 {
			body := &streamBody{reader: strings.NewReader("order")}
			expectEqual(t, readBody(caller.Post("http://unsent/", "", body)), "order")
			eventually(t, func() bool { return body.closes.Load() == 1 })
		}
	})

	t.Run("a POST from memory that reaches no instance goes to another, with or without GetBody", func(t *testing.T) {
		serve(t, client, "memory", nil, echo)
		must(client.Register(ctx, "memory", closedListener(t), heavy))
		caller := newClient(t, "memory", 2)
		for i := range 50 {
			request := must(http.NewRequest(http.MethodPost, "http://memory/", strings.NewReader("order")))
			if i%2 == 0 {
				request.GetBody = nil
			}
			expectEqual(t, readBody(caller.Do(request)), "order")
		}
	})

	t.Run("a POST from memory leaves in one write", func(t *testing.T) {
		serve(t, client, "small", nil, echo)
		var writes atomic.Int32
		base := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return writeCounter{conn, &writes}, err
		}}
		transport := discover(t, client, "small", 1).Transport(&rollcall.TransportOptions{Base: base})
		response, err := (&http.Client{Transport: transport}).Post("http://small/", "", strings.NewReader("order"))
		expectEqual(t, readBody(response, err), "order")
		expectEqual(t, writes.Load(), 1)
	})

	t.Run("a broken connection repeats a PUT with its whole body, and never a POST", func(t *testing.T) {
		var posts atomic.Int32
		count := func(r *http.Request) {
			if r.Method == http.MethodPost {
				posts.Add(1)
			}
		}
		serve(t, client, "broken", nil, func(w http.ResponseWriter, r *http.Request) { count(r); echo(w, r) })
		serve(t, client, "broken", heavy, func(_ http.ResponseWriter, r *http.Request) {
			count(r)
			io.ReadAll(r.Body)
			panic(http.ErrAbortHandler)
		})
		caller, failures := newClient(t, "broken", 2), 0
		for range 50 {
			request := must(http.NewRequest(http.MethodPut, "http://broken/", strings.NewReader("order")))
			expectEqual(t, readBody(caller.Do(request)), "order")
			expectEqual(t, request.URL.Host, "broken")
			if response, err := caller.Post("http://broken/", "", strings.NewReader("order")); err != nil {
				failures++
			} else {
				response.Body.Close()
			}
		}
		expectEqual(t, posts.Load(), 50)
		expectEqual(t, failures > 0, true)
	})

	t.Run("a request that cannot be sent closes its body", func(t *testing.T) {
		must(client.Register(ctx, "refused", closedListener(t), nil))
		for url, caller := range map[string]*http.Client{
			"http://empty/": newClient(t, "empty", 0), "http://other.invalid/": newClient(t, "empty", 0), "http://refused/": newClient(t, "refused", 1),
		} {
			body := &streamBody{reader: strings.NewReader("order")}
			_, err := caller.Transport.RoundTrip(must(http.NewRequest(http.MethodPost, url, body)))
			expectEqual(t, err != nil, true)
			expectEqual(t, body.closes.Load(), 1)
		}
	})

	t.Run("paths and redirects stay below the base path", func(t *testing.T) {
		serve(t, client, "shop", &rollcall.RegisterOptions{BasePath: "/shop"}, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/shop/old" {
				http.Redirect(w, r, "/shop/new?a=1", http.StatusFound)
			} else if r.URL.Path == "/shop/out" {
				http.Redirect(w, r, "/login", http.StatusFound)
			} else {
				io.WriteString(w, r.RequestURI+r.Header.Get("Authorization"))
			}
		})
		caller := newClient(t, "shop", 1)
		for path, want := range map[string]string{
			"": "/shop/!", "/a%2Fb?c=..": "/shop/a%2Fb?c=..!", "/../admin": "/shop/admin!", "/%2e%2e%2fadmin": "/shop/admin!",
			"/..;x/admin": "/shop/admin!", "/old": "/shop/new?a=1!", "/out": "/login",
		} {
			request := must(http.NewRequest(http.MethodGet, "http://shop.rollcall"+path, nil))
			request.Header.Set("Authorization", "!")
			expectEqual(t, readBody(caller.Do(request)), want)
		}
	})

	t.Run("a redirect within the service names no host, so a gateway can pass it on", func(t *testing.T) {
		serve(t, client, "login", &rollcall.RegisterOptions{BasePath: "/app"}, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", "http://"+r.Host+r.URL.Query().Get("to"))
			w.WriteHeader(http.StatusFound)
		})
		transport := newClient(t, "login", 1).Transport
		for to, want := range map[string]string{"/app/in": "/in", "/app": "/", "/app//other.invalid": "/.//other.invalid"} {
			response := must(transport.RoundTrip(must(http.NewRequest(http.MethodGet, "http://login/?to="+to, nil))))
			response.Body.Close()
			expectEqual(t, response.Header.Get("Location"), want)
		}
	})

	t.Run("an instance with an unread response gets no further call beside an idle one", func(t *testing.T) {
		serve(t, client, "load", nil, respondWith("a"))
		serve(t, client, "load", nil, respondWith("b"))
		caller := newClient(t, "load", 2)
		open := must(caller.Get("http://load/"))
		seen := map[string]bool{}
		for range 30 {
			seen[readBody(caller.Get("http://load/"))] = true
		}
		expectEqual(t, seen[readBody(open, nil)], false)
	})

	t.Run("idle connections close when their instance drains", func(t *testing.T) {
		listener, closed := listen(t), make(chan struct{})
		registration := must(client.Register(ctx, "idle", listener, nil))
		go (&http.Server{Handler: respondWith(""), ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				close(closed)
			}
		}}).Serve(listener)
		options := &rollcall.TransportOptions{Base: &http.Transport{IdleConnTimeout: 1 << 60}}
		readBody((&http.Client{Transport: discover(t, client, "idle", 1).Transport(options)}).Get("http://idle/"))
		registration.Close()
		<-closed
	})

	t.Run("an upgraded connection is writable", func(t *testing.T) {
		serve(t, client, "upgrade", nil, func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			io.CopyN(conn, conn, 4)
		})
		request := must(http.NewRequest(http.MethodGet, "http://upgrade/", nil))
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"echo"}}
		response := must(newClient(t, "upgrade", 1).Do(request))
		io.WriteString(response.Body.(io.Writer), "ping")
		expectEqual(t, readBody(response, nil), "ping")
	})
}
