// This program registers itself, watches the instances of its service, and drains on SIGTERM.
//
// Usage: app SERVICE PORT MEMBER...
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"math/rand"
	"os"
	"os/signal"
	"slices"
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

const (
	heartbeatMs           = 1000
	silenceTimeout        = 3 * heartbeatMs * time.Millisecond
	slowestBytesPerSecond = 16384
)

type response interface{ GetHeartbeat() *pb.Heartbeat }

type stream[R response] interface{ Recv() (R, error) }

// receive opens a stream and handles its messages except heartbeats, until it ends or its member hangs.
func receive[R response](open func() (stream[R], error), handle func(R)) error {
	inbox, ended, done := make(chan R), make(chan error, 1), make(chan struct{})
	defer close(done)
	go func() {
		messages, err := open()
		for err == nil {
			var message R
			if message, err = messages.Recv(); err == nil {
				select {
				case inbox <- message:
				case <-done:
				}
			}
		}
		ended <- err
	}()
	timeout, hasHeartbeats := time.After(silenceTimeout), false // an older member sends none
	for {
		select {
		case err := <-ended:
			return err
		case <-timeout:
			return errors.New("the member has sent no heartbeat")
		case message := <-inbox:
			heartbeat := message.GetHeartbeat()
			if heartbeat == nil {
				handle(message)
			}
			timeout, hasHeartbeats = nil, hasHeartbeats || heartbeat != nil
			if hasHeartbeats {
				transferTime := time.Duration(heartbeat.GetNextMessageBytes()) * time.Second / slowestBytesPerSecond
				timeout = time.After(silenceTimeout + transferTime)
			}
		}
	}
}

// withFailover streams from each member in turn until the call is cancelled or fails permanently.
func withFailover[R response](members []string, open func(pb.CatalogClient) (stream[R], error), handle func(pb.CatalogClient, R)) {
	var current *grpc.ClientConn // stays open until another member has responded, because closing deregisters
	for attempt := 0; ; attempt++ {
		conn := connect(members[attempt%len(members)])
		catalog := pb.NewCatalogClient(conn)
		err := receive(func() (stream[R], error) { return open(catalog) }, func(message R) {
			if current != nil && current != conn {
				current.Close()
			}
			current = conn
			handle(catalog, message)
		})
		if conn != current {
			conn.Close()
		}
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
		HeartbeatIntervalMs: heartbeatMs,
	}}
}

func (r *registration) open(catalog pb.CatalogClient) (stream[*pb.RegisterStreamResponse], error) {
	return catalog.RegisterStream(r.ctx, r.request)
}

func (r *registration) handle(catalog pb.CatalogClient, response *pb.RegisterStreamResponse) {
	r.catalog.Store(catalog)
	fmt.Println("registered", response.State, response.Instance.Url)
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
	service     string
	instances   map[string]*pb.Instance
	chunks      map[string]*pb.Instance
	revision    uint64
	epoch       string // that of the list and its revision
	streamEpoch string

	earlier      map[string]*pb.Instance // the list from before a restore
	earlierUntil time.Time
}

func (v *view) apply(_ pb.CatalogClient, message *pb.SubscribeResponse) {
	if message.ClusterEpoch != "" { // the first message of a stream
		v.streamEpoch, v.chunks = message.ClusterEpoch, map[string]*pb.Instance{}
	}
	switch kind := message.Kind.(type) {
	case *pb.SubscribeResponse_Snapshot:
		for _, instance := range kind.Snapshot.Instances {
			v.chunks[instance.Id] = instance
		}
		if kind.Snapshot.More {
			return
		}
		if v.streamEpoch != v.epoch {
			v.changeEpoch(v.streamEpoch, time.Duration(kind.Snapshot.EpochAgeMs)*time.Millisecond)
		}
		v.instances, v.chunks = v.chunks, map[string]*pb.Instance{}
		v.revision = kind.Snapshot.Revision
	case *pb.SubscribeResponse_Changes:
		for _, change := range kind.Changes.Changes {
			if change.Type == pb.ChangeType_CHANGE_TYPE_LEAVE {
				delete(v.instances, change.Instance.Id)
				if change.Reason != "restored" {
					delete(v.earlier, change.Instance.Id)
				}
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

// changeEpoch keeps the list for the first minute after a restore, because it is newer than the backup.
func (v *view) changeEpoch(epoch string, age time.Duration) {
	isRestore := strings.Split(epoch, ".")[0] == strings.Split(v.epoch, ".")[0]
	for _, instance := range v.chunks {
		isRestore = isRestore || slices.Contains(instance.Reasons, "restored")
	}
	v.earlier, v.earlierUntil, v.epoch = v.listed(), time.Time{}, epoch
	if isRestore && len(v.earlier) > 0 {
		v.earlierUntil = time.Now().Add(time.Minute - age)
	}
}

// listed returns the instances by ID. After a restore, those known only from the backup are omitted.
func (v *view) listed() map[string]*pb.Instance {
	if time.Now().After(v.earlierUntil) {
		return v.instances
	}
	listed := maps.Clone(v.earlier)
	for id, instance := range v.instances {
		if !slices.Contains(instance.Reasons, "restored") {
			listed[id] = instance
		}
	}
	return listed
}

// endpoints returns the instances that receive traffic, in registration order.
func (v *view) endpoints() []*pb.Instance {
	order := []*pb.Instance{}
	for _, instance := range v.listed() {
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

func (v *view) open(catalog pb.CatalogClient) (stream[*pb.SubscribeResponse], error) {
	request := &pb.SubscribeRequest{Service: v.service, AfterRevision: v.revision, HeartbeatIntervalMs: heartbeatMs}
	return catalog.Subscribe(metadata.AppendToOutgoingContext(authContext(), "rollcall-cluster-epoch", v.epoch), request)
}

func main() {
	service, members := os.Args[1], os.Args[3:]
	port, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	v := &view{service: service, instances: map[string]*pb.Instance{}}
	go withFailover(members, v.open, v.apply)
	reg := newRegistration(service, uint32(port))
	go withFailover(members, reg.open, reg.handle)
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
	reg.deregister()
}
