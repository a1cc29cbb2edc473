// This program registers itself, watches the instances of its service, and drains on SIGTERM.
//
// Usage: app SERVICE PORT MEMBER...
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand"
	"os"
	"os/signal"
	"sort"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	pb "example.org/app/rollcallv1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// connect dials a member, with TLS if ROLLCALL_CA is the path of a CA certificate.
func connect(member string) *grpc.ClientConn {
	alive := grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second})
	security := grpc.WithInsecure()
	if ca := os.Getenv("ROLLCALL_CA"); ca != "" {
		tls, err := credentials.NewClientTLSFromFile(ca, "")
		if err != nil {
			log.Fatal(err)
		}
		security = grpc.WithTransportCredentials(tls)
	}
	conn, err := grpc.Dial(member, security, alive)
	if err != nil {
		log.Fatal(err)
	}
	return conn
}

// authContext returns a context that carries the token in ROLLCALL_TOKEN.
func authContext() context.Context {
	if token := strings.TrimSpace(os.Getenv("ROLLCALL_TOKEN")); token != "" {
		return metadata.AppendToOutgoingContext(context.Background(), "authorization", "Bearer "+token)
	}
	return context.Background()
}

// withFailover retries call on each member in turn until it is cancelled or fails permanently.
func withFailover(members []string, call func(pb.CatalogClient) error) {
	for attempt := 0; ; attempt++ {
		conn := connect(members[attempt%len(members)])
		err := call(pb.NewCatalogClient(conn))
		conn.Close()
		switch status.Code(err) {
		case codes.Aborted, codes.AlreadyExists, codes.InvalidArgument, codes.PermissionDenied:
			log.Fatal(err) // a retry would fail again or undo a deliberate deregistration
		case codes.Canceled:
			return // cancelled by deregister
		}
		time.Sleep(time.Duration(rand.Intn(200)) * time.Millisecond)
	}
}

type registration struct {
	request *pb.RegisterStreamRequest
	catalog atomic.Value // client of the currently connected member
	ctx     context.Context
	cancel  context.CancelFunc
}

func newRegistration(service string, port uint32) *registration {
	ctx, cancel := context.WithCancel(authContext())
	return &registration{ctx: ctx, cancel: cancel, request: &pb.RegisterStreamRequest{
		Service: service, Id: fmt.Sprintf("go-%d", port), Address: "127.0.0.1", Port: port,
	}}
}

func (r *registration) register(catalog pb.CatalogClient) error {
	stream, err := catalog.RegisterStream(r.ctx, r.request)
	for err == nil {
		var response *pb.RegisterStreamResponse
		if response, err = stream.Recv(); err == nil {
			r.catalog.Store(catalog)
			fmt.Println("registered", response.State, response.Instance.Url)
		}
	}
	return err
}

// deregister drains the instance, waits for callers to switch, then cancels the stream.
func (r *registration) deregister() {
	if catalog, ok := r.catalog.Load().(pb.CatalogClient); ok {
		drain := &pb.SetStateRequest{Service: r.request.Service, Id: r.request.Id, State: pb.InstanceState_INSTANCE_STATE_DRAINING}
		ctx, cancel := context.WithTimeout(authContext(), time.Second)
		defer cancel()
		if _, err := catalog.SetState(ctx, drain); err != nil {
			log.Print("failed to drain: ", err)
		}
		time.Sleep(500 * time.Millisecond)
	}
	r.cancel()
	time.Sleep(100 * time.Millisecond) // let the cancellation reach the member
}

type view struct {
	instances map[string]*pb.Instance
	chunks    map[string]*pb.Instance
	revision  uint64
	epoch     string
}

func (v *view) apply(message *pb.SubscribeResponse) {
	if message.ClusterEpoch != "" && message.ClusterEpoch != v.epoch {
		v.epoch, v.revision = message.ClusterEpoch, 0 // revisions do not carry across epochs
	}
	switch kind := message.Kind.(type) {
	case *pb.SubscribeResponse_Snapshot:
		for _, instance := range kind.Snapshot.Instances {
			v.chunks[instance.Id] = instance
		}
		if kind.Snapshot.More {
			return
		}
		v.instances, v.chunks = v.chunks, map[string]*pb.Instance{}
		v.revision = kind.Snapshot.Revision
	case *pb.SubscribeResponse_Changes:
		for _, change := range kind.Changes.Changes {
			if change.Type == pb.ChangeType_CHANGE_TYPE_LEAVE {
				delete(v.instances, change.Instance.Id)
			} else {
				v.instances[change.Instance.Id] = change.Instance
			}
		}
		if !kind.Changes.More {
			v.revision = kind.Changes.Revision
		}
	case *pb.SubscribeResponse_Bookmark:
		v.revision = kind.Bookmark
		return
	default:
		return
	}
	fmt.Println("instances", v.revision, v.urls())
	if instance := v.pick(); instance != nil {
		log.Print("next request to ", instance.Address)
	}
}

// endpoints returns the instances that receive traffic, in registration order.
func (v *view) endpoints() []*pb.Instance {
	order := []*pb.Instance{}
	for _, instance := range v.instances {
		if instance.State == pb.InstanceState_INSTANCE_STATE_UP && instance.Weight > 0 {
			order = append(order, instance)
		}
	}
	sort.Slice(order, func(i, j int) bool {
		a, b := order[i], order[j]
		return a.CreateRevision < b.CreateRevision ||
			a.CreateRevision == b.CreateRevision && a.Ordinal < b.Ordinal
	})
	return order
}

// pick chooses an endpoint by weight, or nil. Call it for each request: the weights implement splits.
func (v *view) pick() (picked *pb.Instance) {
	var total int64
	for _, instance := range v.endpoints() {
		total += int64(instance.Weight)
		if rand.Int63n(total) < int64(instance.Weight) {
			picked = instance
		}
	}
	return picked
}

func (v *view) urls() []string {
	urls := []string{}
	for _, instance := range v.endpoints() {
		urls = append(urls, instance.Url)
	}
	return urls
}

func (v *view) watch(service string) func(pb.CatalogClient) error {
	return func(catalog pb.CatalogClient) error {
		v.chunks = map[string]*pb.Instance{}
		request := &pb.SubscribeRequest{Service: service, AfterRevision: v.revision}
		ctx := metadata.AppendToOutgoingContext(authContext(), "rollcall-cluster-epoch", v.epoch)
		messages, err := catalog.Subscribe(ctx, request)
		for err == nil {
			var message *pb.SubscribeResponse
			if message, err = messages.Recv(); err == nil {
				v.apply(message)
			}
		}
		return err
	}
}

func main() {
	service, members := os.Args[1], os.Args[3:]
	port, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	v := &view{instances: map[string]*pb.Instance{}}
	go withFailover(members, v.watch(service))
	reg := newRegistration(service, uint32(port))
	go withFailover(members, reg.register)
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
	reg.deregister()
}
