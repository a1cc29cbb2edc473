package rollcall

import (
	"cmp"
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	grpcbalancer "google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"
)

const grpcName = "rollcall"

func init() { grpcbalancer.Register(channelBuilder{}) }

// Resolver returns the option with which grpc.NewClient resolves and balances the target
// rollcall:///SERVICE, or rollcall:///SERVICE?port=NAME for a named port. With TLS, the
// certificates must contain the name of the service, unless you set grpc.WithAuthority.
func (c *Client) Resolver() grpc.DialOption { return grpc.WithResolvers(resolverBuilder{c}) }

type resolverBuilder struct{ client *Client }

// A grpcTarget is the resolver of one channel. gRPC builds another when the channel has been idle.
type grpcTarget struct {
	view *View
	port string
}

func (resolverBuilder) Scheme() string { return grpcName }

func (b resolverBuilder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	view, err := b.client.newView(target.Endpoint(), nil)
	if err != nil {
		return nil, err
	}
	t := &grpcTarget{view, target.URL.Query().Get("port")}
	return t, asError(b.client.start(&b.client.background, func() { t.run(b.client, conn) }))
}

// run passes the addresses to gRPC. It holds no lock meanwhile, and merges the changes that it
// misses.
func (t *grpcTarget) run(c *Client, conn resolver.ClientConn) {
	v := t.view
	for v.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(v.ctx, loadTimeout)
		err := v.awaitState(ctx, func() bool { return v.isLoaded })
		if cancel(); err == nil {
			break
		}
		conn.ReportError(err)
	}
	config := conn.ParseServiceConfig(`{"loadBalancingConfig":[{"` + grpcName + `":{}}]}`)
	for v.ctx.Err() == nil {
		state := resolver.State{ServiceConfig: config, Attributes: attributes.New(grpcTarget{}, t)}
		v.mu.Lock()
		changed := v.changed.next()
		for _, e := range v.balancer.endpoints {
			if e.instance.getPort(t.port) != 0 {
				state.Addresses = append(state.Addresses, resolver.Address{Addr: e.instance.getHostPort(t.port)})
			}
		}
		v.mu.Unlock()
		_ = conn.UpdateState(state)
		await(v.ctx, changed)
	}
	conn.ReportError(context.Cause(v.ctx))
}

func (*grpcTarget) ResolveNow(resolver.ResolveNowOptions) {}
func (t *grpcTarget) Close()                              { t.view.Close() }

type channelBuilder struct{}

func (channelBuilder) Name() string { return grpcName }

func (channelBuilder) Build(conn grpcbalancer.ClientConn, _ grpcbalancer.BuildOptions) grpcbalancer.Balancer {
	return &channelBalancer{conn: conn, subConns: map[string]*subConn{}}
}

// A channelBalancer keeps a connection to each endpoint, and lets the view pick among those that
// are ready. It is its own picker.
type channelBalancer struct {
	conn grpcbalancer.ClientConn

	mu       sync.RWMutex
	target   *grpcTarget
	subConns map[string]*subConn
	ready    int
	// err is the last failure of a connection.
	err error
}

type subConn struct {
	grpcbalancer.SubConn
	isReady bool
	// hasFailed lasts until the connection is ready again, so that calls do not wait for each
	// retry.
	hasFailed bool
	// Until preferredUntil, a call waits for the connection instead of crossing a split.
	preferredUntil time.Time
	timer          *time.Timer
}

func (b *channelBalancer) UpdateClientConnState(state grpcbalancer.ClientConnState) error {
	target, ok := state.ResolverState.Attributes.Value(grpcTarget{}).(*grpcTarget)
	if !ok {
		return grpcbalancer.ErrBadResolverState
	}
	subConns := map[string]*subConn{}
	for _, address := range state.ResolverState.Addresses {
		if s := cmp.Or(subConns[address.Addr], b.subConns[address.Addr]); s != nil {
			subConns[address.Addr] = s
		} else if s := b.connect(address); s != nil {
			subConns[address.Addr] = s
		}
	}
	previous := b.subConns
	b.update(func() { b.target, b.subConns = target, subConns })
	for address, s := range previous {
		if subConns[address] == nil {
			s.timer.Stop()
			s.Shutdown()
		}
	}
	return nil
}

func (b *channelBalancer) connect(address resolver.Address) *subConn {
	s := &subConn{preferredUntil: time.Now().Add(connectTimeout)}
	var err error
	//lint:ignore SA1019 Only passing several addresses is deprecated.
	s.SubConn, err = b.conn.NewSubConn([]resolver.Address{address}, grpcbalancer.NewSubConnOptions{
		StateListener: func(state grpcbalancer.SubConnState) { b.setState(s, state) },
	})
	if err != nil {
		return nil
	}
	s.timer = time.AfterFunc(connectTimeout, func() { b.update(func() {}) })
	s.Connect()
	return s
}

func (b *channelBalancer) setState(s *subConn, state grpcbalancer.SubConnState) {
	b.update(func() {
		isReady := state.ConnectivityState == connectivity.Ready
		if isReady && !s.isReady {
			b.ready++
		} else if s.isReady && !isReady {
			b.ready--
			s.preferredUntil = time.Now().Add(connectTimeout)
			s.timer.Reset(connectTimeout)
		}
		if s.isReady, s.hasFailed = isReady, s.hasFailed && !isReady; state.ConnectivityState == connectivity.TransientFailure {
			s.hasFailed, b.err = true, state.ConnectionError
		}
	})
	if state.ConnectivityState == connectivity.Idle {
		s.Connect()
	} else if state.ConnectivityState == connectivity.Shutdown {
		s.timer.Stop()
	}
}

// update makes a change, and lets the waiting calls pick again.
func (b *channelBalancer) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	state := connectivity.Ready
	if b.ready == 0 {
		state = connectivity.TransientFailure
		for _, s := range b.subConns {
			if !s.hasFailed {
				state = connectivity.Connecting
				break
			}
		}
	}
	b.conn.UpdateState(grpcbalancer.State{ConnectivityState: state, Picker: b})
}

func (b *channelBalancer) ResolverError(err error) { b.update(func() { b.err = err }) }
func (b *channelBalancer) ExitIdle()               {}

func (b *channelBalancer) UpdateSubConnState(grpcbalancer.SubConn, grpcbalancer.SubConnState) {}

func (b *channelBalancer) Close() {
	for _, s := range b.subConns {
		s.timer.Stop()
	}
}

func (b *channelBalancer) Pick(info grpcbalancer.PickInfo) (grpcbalancer.PickResult, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.target == nil {
		return grpcbalancer.PickResult{}, cmp.Or(b.err, grpcbalancer.ErrNoSubConnAvailable)
	}
	v, port := b.target.view, b.target.port
	var isListed, isConnecting, isPreferred bool
	isReady := func(e *endpoint) bool {
		if e.instance.getPort(port) == 0 {
			return false
		}
		s := b.subConns[e.instance.getHostPort(port)]
		if isListed = true; s == nil || !s.isReady && !s.hasFailed {
			isConnecting, isPreferred = true, isPreferred || s == nil || time.Now().Before(s.preferredUntil)
		}
		return s != nil && s.isReady
	}
	v.mu.Lock()
	side := v.balancer.chooseSide(info.Ctx)
	e := v.balancer.pick(side, isReady)
	if e == nil && !isPreferred {
		e = v.balancer.pick(1-side, isReady)
	}
	var result grpcbalancer.PickResult
	if e != nil {
		v.begin(e)
		start := time.Now()
		result.SubConn = b.subConns[e.instance.getHostPort(port)].SubConn
		result.Done = func(done grpcbalancer.DoneInfo) { v.finish(e, classifyRPC(done), time.Since(start)) }
	}
	v.mu.Unlock()
	switch {
	case e != nil:
		return result, nil
	case isConnecting:
		return result, grpcbalancer.ErrNoSubConnAvailable
	case isListed:
		return result, newError(ErrUnavailable, "no instance of %s accepts connections: %v", v.service, b.err)
	}
	return result, v.failWithoutInstance(port)
}

func classifyRPC(done grpcbalancer.DoneInfo) outcome {
	switch code := status.Code(done.Err); {
	case code == codes.Canceled || done.Err == nil && !done.BytesSent:
		return cancelled
	case code == codes.OK:
		return succeeded
	case code == codes.Unknown || code == codes.DeadlineExceeded || code == codes.Internal ||
		code == codes.Unavailable || code == codes.DataLoss:
		return failed
	}
	return clientError
}
