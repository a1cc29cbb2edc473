package rollcall

import (
	"cmp"
	"context"
	"math"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// RegisterOptions describe an instance.
type RegisterOptions struct {
	// ID defaults to HOSTNAME-PORT.
	ID string
	// Address and Port are where callers connect. They default to those of the listener, or for a
	// wildcard to the address from which this machine reaches the members.
	Address string
	Port    int
	// Protocol defaults to "http". Callers use TLS for "https".
	Protocol, BasePath string
	// Ports are further ports, by name.
	Ports map[string]uint32
	Tags  map[string]string
	Zone  string
	// Weight defaults to 100.
	Weight *int
	// Starting keeps traffic away until [Registration.SetReady].
	Starting bool
	Checks   []Check
	// SharesPort gives the default ID a suffix, for processes that listen with SO_REUSEPORT.
	SharesPort bool
	// Takeover replaces another server that has the ID.
	Takeover bool
	// ShutdownTimeout is how long [Registration.Serve] lets active requests finish. Default: 7 s.
	ShutdownTimeout time.Duration
}

// A Registration keeps an instance registered, through failovers and outages.
type Registration struct {
	client   *Client
	listener net.Listener
	options  RegisterOptions
	// ctx ends when the drain begins, and streams when it is over.
	ctx, streams        context.Context
	cancel, stopStreams context.CancelFunc
	done                chan struct{}
	// reopen asks for a new stream. updating is a semaphore that orders the updates.
	reopen, updating chan struct{}

	mu sync.Mutex
	// request is the desired instance, which every new stream carries.
	request *pb.RegisterStreamRequest
	// isReady and the checks that have yet to pass determine its state.
	isReady       bool
	pendingChecks int
	// latest is the newest stream. It accepts updates once it has registered the instance.
	latest   *registerStream
	instance Instance
	err      *Error
	changed  notifier
}

// A registerStream has a connection of its own, on which the member also expects its updates.
type registerStream struct {
	member       *member
	channel      *channel
	cancel       context.CancelFunc
	isRegistered bool
}

// Register registers the server on listener, and returns once the cluster has confirmed it.
// listener may be nil if options has a port.
//
// The instance stays registered until ctx ends, or the registration or the client is closed. It
// then drains, and the server must keep serving until [Registration.Done]. [Registration.Serve]
// does that.
func (c *Client) Register(ctx context.Context, service string, listener net.Listener, options *RegisterOptions) (*Registration, error) {
	r := &Registration{client: c, listener: listener, options: orZero(options), done: make(chan struct{})}
	r.reopen, r.updating = make(chan struct{}, 1), make(chan struct{}, 1)
	if err := r.buildRequest(service); err != nil {
		return nil, err
	}
	r.ctx, r.cancel = join(ctx, c.closing)
	r.streams, r.stopStreams = context.WithCancel(context.Background())
	if err := c.start(&c.registrations, r.run); err != nil {
		r.cancel()
		return nil, err
	}
	if _, err := r.awaitStream(r.ctx); err != nil && r.Instance().ID == "" {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Registration) buildRequest(service string) *Error {
	o := r.options
	request := &pb.RegisterStreamRequest{
		Service: service, Id: o.ID, Address: o.Address, Protocol: o.Protocol, BasePath: o.BasePath,
		Ports: o.Ports, Tags: o.Tags, Zone: o.Zone, Takeover: o.Takeover, Label: r.client.label,
		Host: os.Getenv("ROLLCALL_HOST"), HeartbeatIntervalMs: heartbeatIntervalMs, AnswersPings: true,
	}
	if r.listener != nil {
		if address, isTCP := r.listener.Addr().(*net.TCPAddr); isTCP {
			o.Port, request.ListenAddress = cmp.Or(o.Port, address.Port), address.IP.String()
		}
	}
	if request.Port = uint32(o.Port); o.Port < 1 || o.Port > math.MaxUint16 {
		return newError(ErrInvalidArgument, "the port is %d; pass a TCP listener, or set Port", o.Port)
	}
	if o.Weight != nil {
		if *o.Weight < 0 || *o.Weight > math.MaxInt32 {
			return newError(ErrInvalidArgument, "the weight %d is out of range", *o.Weight)
		}
		request.WeightSet = &pb.RegisterStreamRequest_Weight{Weight: uint32(*o.Weight)}
	}
	if request.Hostname, _ = os.Hostname(); o.SharesPort {
		request.Worker = strconv.Itoa(os.Getpid())
	}
	r.request, r.isReady = proto.CloneOf(request), !o.Starting
	return cmp.Or(r.addChecks(), validate(r.request))
}

// run is the life of the registration.
func (r *Registration) run() {
	defer close(r.done)
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	defer r.stopStreams()
	goroutines.Go(func() { r.keepRegistered(&goroutines) })
	for _, check := range r.options.Checks {
		if check.Probe != nil {
			goroutines.Go(func() { r.runProbe(check) })
		}
	}
	<-r.ctx.Done()
	r.cancel()
	if r.Instance().ID != "" {
		r.drain()
	}
}

// keepRegistered opens a stream on each new member. Cancelling a stream deregisters its instance,
// so the last one that has registered it stays open until another has.
func (r *Registration) keepRegistered(goroutines *sync.WaitGroup) {
	var holder *registerStream // r.mu guards it.
	err := r.client.keepOpen(r.streams, func(memberCtx context.Context, m *member) *Error {
		ctx, cancel := context.WithCancel(r.streams)
		s := &registerStream{member: m, channel: r.client.newChannel(m.endpoint), cancel: cancel}
		request, ended := r.beginStream(memberCtx, s), make(chan *Error, 1)
		goroutines.Go(func() {
			defer s.channel.Close()
			err := receive(ctx, m, s.channel, func(ctx context.Context) (grpc.ClientStream, error) {
				return pb.NewCatalogClient(s.channel).RegisterStream(ctx, request)
			}, func(response *pb.RegisterStreamResponse) *Error {
				if response.Ping {
					goroutines.Go(func() { r.answerPing(ctx, s) })
				} else {
					r.modify(func() { r.handle(s, &holder, response) })
				}
				return nil
			})
			if cancel(); err.Code == ErrDeregistered {
				r.fail(err)
			}
			ended <- err
		})
		err := newError(ErrUnavailable, "the registration is moving to another stream")
		select {
		case err = <-ended:
		case <-memberCtx.Done():
		case <-r.reopen:
		}
		r.modify(func() {
			if r.latest = nil; holder != s {
				s.cancel()
			}
		})
		return err
	}, r.isFinal)
	r.fail(err)
}

// beginStream makes s the latest stream, and returns its request.
func (r *Registration) beginStream(ctx context.Context, s *registerStream) (request *pb.RegisterStreamRequest) {
	select {
	case <-r.reopen:
	default:
	}
	r.modify(func() {
		r.latest, r.request.State = s, r.getState()
		request = proto.CloneOf(r.request)
	})
	if request.Address == "" {
		// Connecting a UDP socket sends nothing, and only selects the route.
		if conn, err := new(net.Dialer).DialContext(ctx, "udp", s.member.endpoint); err == nil {
			request.RouteAddress = conn.LocalAddr().(*net.UDPAddr).IP.String()
			conn.Close()
		}
	}
	return request
}

func (r *Registration) handle(s *registerStream, holder **registerStream, response *pb.RegisterStreamResponse) {
	if s != r.latest || response.Instance == nil {
		return // An earlier stream is replaced by its own successor.
	}
	if *holder != nil && *holder != s {
		(*holder).cancel()
	}
	s.isRegistered = response.Status == pb.RegistrationStatus_REGISTRATION_STATUS_REGISTERED
	if *holder = nil; s.isRegistered {
		*holder, r.instance = s, newInstance(response.Instance)
		r.request.Id, r.request.Address, r.request.Takeover = r.instance.ID, r.instance.Address, false
		// Leaving a slow member must not deregister the instance, which it may have taken over.
		r.request.KeepOnCancel = true
	}
	if r.request.IfFree = !s.isRegistered; r.request.IfFree {
		r.client.background.Go(func() {
			r.client.warn("an instance is unlisted until its ID is free again", newReplacedError(response.Instance.Id))
		})
	}
}

// answerPing shows that this process runs. The member repeats a ping, so a failure needs no retry.
func (r *Registration) answerPing(ctx context.Context, s *registerStream) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	instance := r.Instance()
	_, _ = pb.NewCatalogClient(s.channel).AnswerPing(ctx, &pb.AnswerPingRequest{Service: instance.Service, Id: instance.ID})
}

func newReplacedError(id string) *Error {
	return newError("REPLACED", "another server has taken over the ID %s", id)
}

func (r *Registration) isFinal(err *Error) (isFinal bool) {
	r.modify(func() {
		if err.Code == ErrIDInUse && r.options.ID == "" && r.request.Id != "" {
			r.request.Id = "" // The member generates another.
		} else if r.instance.ID == "" {
			isFinal = err.isRejection() || err.isAny(ErrIDInUse, ErrDeregistered, "QUOTA_EXCEEDED")
		} else {
			isFinal = err.isAny(ErrIDInUse, ErrDeregistered, ErrDenied, ErrInvalidArgument)
		}
	})
	return isFinal
}

// fail ends the registration for good. The server keeps serving until ctx ends.
func (r *Registration) fail(err *Error) {
	var isNews bool
	r.modify(func() {
		if r.streams.Err() == nil && r.ctx.Err() == nil {
			r.err, isNews = err, r.instance.ID != ""
		}
		r.stopStreams()
	})
	if isNews {
		r.client.log.Error("rollcall: an instance is no longer registered", "id", r.Instance().ID, "error", err)
	}
}

func (r *Registration) modify(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	r.changed.notify()
}

// awaitStream returns the stream that has registered the instance.
func (r *Registration) awaitStream(ctx context.Context) (*registerStream, *Error) {
	for {
		r.mu.Lock()
		s, err, changed := r.latest, r.err, r.changed.next()
		isUsable := s != nil && s.isRegistered && s.member.ctx.Err() == nil
		if err == nil && r.request.IfFree {
			err = newReplacedError(r.request.Id)
		}
		r.mu.Unlock()
		switch {
		case err != nil:
			return nil, err
		case ctx.Err() != nil:
			_, err = r.client.members.await(ctx) // It names the cause of a timeout.
			return nil, err
		case r.streams.Err() != nil:
			return nil, cmp.Or(r.getError(), newClosedError())
		case isUsable:
			return s, nil
		}
		await(ctx, changed)
	}
}

func (r *Registration) getError() *Error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Instance returns the instance as the cluster has last confirmed it.
func (r *Registration) Instance() Instance {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.instance
}

// Ended returns a channel that is closed when the instance is no longer kept registered, because of
// [Registration.Err] or after its drain.
func (r *Registration) Ended() <-chan struct{} { return r.streams.Done() }

// Err returns why the cluster has ended the registration, such as [ErrDeregistered], or nil.
func (r *Registration) Err() error { return asError(r.getError()) }
