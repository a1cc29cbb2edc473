package rollcall

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// These limit the attempts of a request that reach no instance, and those that may have.
const attemptsMax, sentAttemptsMax = 10, 3

// TransportOptions configure [View.Transport].
type TransportOptions struct {
	// Port is the name of the port to call. Instances without it are skipped.
	Port string
	// Base is cloned for each instance. Use it for TLS, and set ResponseHeaderTimeout to leave an
	// instance that hangs. Without a dialer of its own, a connection may take 2 s.
	Base *http.Transport
}

// Transport returns an http.RoundTripper that balances requests to http://SERVICE or
// http://SERVICE.rollcall. It supplies the scheme, address and base path of the instance.
//
// A request goes to another instance if nothing was sent. It also does if its connection fails
// before the response, its body can be sent again, and it is idempotent: a GET, HEAD, OPTIONS, PUT
// or DELETE, or one with an Idempotency-Key header. No response causes a retry.
func (v *View) Transport(options *TransportOptions) http.RoundTripper {
	return &transport{v, orZero(options)}
}

type transport struct {
	view    *View
	options TransportOptions
}

func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	host := strings.TrimSuffix(request.URL.Hostname(), ".rollcall")
	if strings.EqualFold(host, t.view.service) && request.URL.Opaque == "" {
		return t.balance(request)
	}
	if request.Response != nil {
		// An instance has redirected to another host. Its connection does not outlive the request.
		direct := t.cloneBase()
		direct.DisableKeepAlives = true
		return direct.RoundTrip(request)
	}
	if request.Body != nil {
		request.Body.Close()
	}
	return nil, newError(ErrInvalidArgument, "cannot call %s with a view of %s; use http://%[2]s, "+
		"and another client for other hosts", request.URL.Host, t.view.service)
}

func (t *transport) balance(request *http.Request) (*http.Response, error) {
	ctx, body, side := request.Context(), request.Body, -1
	var tried []*endpoint
	var err error
	for sent := 0; ; {
		e, instance := t.acquire(ctx, &side, tried)
		if e == nil {
			if err == nil {
				err = t.view.failWithoutInstance(t.options.Port)
			}
			break
		}
		a := &attempt{view: t.view, endpoint: e, ctx: ctx}
		var response *http.Response
		if response, err = a.send(t.getPool(e, instance), request, body); err == nil {
			return response, nil
		}
		dialErr, isNetwork := errors.AsType[*net.OpError](err)
		isUnsent := a.isConnecting.Load() || isNetwork && dialErr.Op == "dial" && a.upload == nil
		if !isUnsent {
			sent++
		}
		isBodyUsed := hasContent(body) && (a.upload == nil || !a.upload.reclaim())
		if isBodyUsed {
			body = nil
		}
		tried = append(tried, e)
		if hasEnded(ctx) || len(tried) == attemptsMax || sent == sentAttemptsMax ||
			!isUnsent && !isIdempotent(request) || isBodyUsed && request.GetBody == nil {
			break
		}
		if isBodyUsed {
			var bodyErr error
			if body, bodyErr = request.GetBody(); bodyErr != nil {
				return nil, errors.Join(err, bodyErr)
			}
		}
	}
	if body != nil {
		body.Close()
	}
	return nil, err
}

// acquire picks an endpoint and counts the call on it. All attempts prefer the side of the first.
func (t *transport) acquire(ctx context.Context, side *int, tried []*endpoint) (*endpoint, *Instance) {
	isUsable := func(e *endpoint) bool {
		return e.instance.getPort(t.options.Port) != 0 && !slices.Contains(tried, e)
	}
	t.view.mu.Lock()
	defer t.view.mu.Unlock()
	b := &t.view.balancer
	if *side < 0 {
		*side = b.chooseSide(ctx)
	}
	for _, side := range [...]int{*side, 1 - *side} {
		if e := b.pick(side, isUsable); e != nil {
			t.view.begin(e)
			return e, e.instance
		}
	}
	return nil, nil
}

// hasEnded also reads the deadline, because http.Client.Timeout can abort a request just before it
// ends the context.
func hasEnded(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || hasDeadline && time.Until(deadline) <= 0
}

func isIdempotent(request *http.Request) bool {
	switch request.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPut, http.MethodDelete:
		return true
	}
	return request.Header["Idempotency-Key"] != nil
}

// getPool returns the connections to an endpoint. Each endpoint has its own, so that they close
// when it drains, and a later server at its address gets none of them.
func (t *transport) getPool(e *endpoint, instance *Instance) *pool {
	p, ok := e.pools.Load(t.options)
	if !ok {
		p, _ = e.pools.LoadOrStore(t.options, newPool(t.cloneBase(), instance, t.options.Port))
	}
	return p.(*pool)
}

func (t *transport) cloneBase() *http.Transport {
	clone := cmp.Or(t.options.Base, &http.Transport{}).Clone()
	if clone.DialContext == nil {
		clone.DialContext, clone.ForceAttemptHTTP2 = (&net.Dialer{Timeout: connectTimeout}).DialContext, true
	}
	clone.TLSHandshakeTimeout = cmp.Or(clone.TLSHandshakeTimeout, tlsHandshakeTimeout)
	clone.MaxIdleConnsPerHost = cmp.Or(clone.MaxIdleConnsPerHost, idleConnectionsMax)
	clone.IdleConnTimeout = cmp.Or(clone.IdleConnTimeout, idleConnectionTimeout)
	return clone
}

// An attempt is one request to one endpoint. It then wraps the response's body, because the call is
// active until that ends.
type attempt struct {
	io.ReadCloser
	view     *View
	endpoint *endpoint
	ctx      context.Context
	upload   *upload
	// isConnecting is true while net/http waits for a connection. It begins to wait again only
	// where it may repeat the request, so a failure in that state is safe to retry.
	isConnecting, isFinished atomic.Bool
	result                   outcome
	latency                  time.Duration
}

func (a *attempt) send(p *pool, request *http.Request, body io.ReadCloser) (*http.Response, error) {
	// The trace costs time, and a plain GET needs it for nothing that a dial error does not show.
	ctx, hasBody := a.ctx, hasContent(body)
	if hasBody || !isIdempotent(request) || p.base.Scheme == "https" {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			GetConn: func(string) { a.isConnecting.Store(true) },
			GotConn: func(httptrace.GotConnInfo) { a.isConnecting.Store(false) },
		})
	}
	outgoing := request.WithContext(ctx)
	outgoing.URL = p.resolve(request.URL)
	if outgoing.Host == request.URL.Host {
		outgoing.Host = ""
	}
	// net/http sends a body in one write with the headers only if it sees that it is in memory. Such
	// a body needs no upload: it cannot fail, and GetBody supplies it again.
	outgoing.Body = body
	if hasBody && (request.GetBody == nil || !isInMemory(body)) {
		a.upload = &upload{body: body, attempt: a}
		outgoing.Body = a.upload
	}
	start := time.Now()
	response, err := p.RoundTrip(outgoing)
	if a.latency = time.Since(start); err != nil {
		a.view.finish(a.endpoint, a.classify(err), a.latency)
		return nil, err
	}
	if response.StatusCode >= 500 {
		a.result = failed
	} else if response.StatusCode >= 400 {
		a.result = clientError
	}
	p.rewriteLocation(response, outgoing.URL)
	a.endpoint.responding.Add(1)
	a.view.overdue.endWait(a.endpoint)
	a.ReadCloser, response.Request = response.Body, request
	if response.Body == http.NoBody {
		a.finish(a.result)
	} else if writer, isUpgraded := response.Body.(io.Writer); isUpgraded {
		response.Body = upgradedBody{a, writer}
	} else {
		response.Body = a
	}
	return response, nil
}

func hasContent(body io.ReadCloser) bool { return body != nil && body != http.NoBody }

var nopCloserType = reflect.TypeOf(io.NopCloser(new(bytes.Reader)))

// isInMemory reports whether a body is one that http.NewRequest makes of bytes or a string.
func isInMemory(body io.ReadCloser) bool {
	value := reflect.ValueOf(body)
	if value.Type() != nopCloserType {
		return false
	}
	switch value.Field(0).Interface().(type) {
	case *bytes.Buffer, *bytes.Reader, *strings.Reader:
		return true
	}
	return false
}

// classify says whether an error is the fault of the instance.
func (a *attempt) classify(err error) outcome {
	isLocal := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.EADDRNOTAVAIL) ||
		a.upload != nil && a.upload.hasFailed.Load()
	if isLocal || a.ctx.Err() == context.Canceled && !errors.Is(context.Cause(a.ctx), context.DeadlineExceeded) {
		return cancelled
	}
	return failed
}

func (a *attempt) finish(result outcome) {
	if !a.isFinished.Swap(true) {
		a.endpoint.responding.Add(-1)
		a.view.finish(a.endpoint, result, a.latency)
	}
}

func (a *attempt) Read(buffer []byte) (int, error) {
	n, err := a.ReadCloser.Read(buffer)
	// A read that the caller's own context ends may have been late, so the status still decides.
	if err == io.EOF || err != nil && a.ctx.Err() != nil {
		a.finish(a.result)
	} else if err != nil {
		a.finish(failed)
	}
	return n, err
}

func (a *attempt) Close() error {
	a.finish(a.result)
	return a.ReadCloser.Close()
}

type upgradedBody struct {
	io.ReadCloser
	io.Writer
}

// An upload lends the body of a request to an attempt. net/http closes a body even if it cannot
// connect, so the upload keeps one open that the next attempt can still use.
type upload struct {
	body      io.ReadCloser
	attempt   *attempt
	hasFailed atomic.Bool

	mu                  sync.Mutex
	isUsed, isReclaimed bool
}

// use reports whether the body still belongs to this attempt, and if so, makes that final.
func (u *upload) use() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isUsed = !u.isReclaimed
	return u.isUsed
}

// reclaim takes the body back, unless the attempt has read or closed it.
func (u *upload) reclaim() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isReclaimed = !u.isUsed
	return u.isReclaimed
}

func (u *upload) Read(buffer []byte) (int, error) {
	if !u.use() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := u.body.Read(buffer)
	if err != nil && err != io.EOF {
		u.hasFailed.Store(true)
	}
	return n, err
}

func (u *upload) Close() error {
	u.mu.Lock()
	isKept := !u.isUsed && u.attempt.isConnecting.Load()
	u.mu.Unlock()
	if isKept || !u.use() {
		return nil
	}
	return u.body.Close()
}
