package rollcall

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// State is the lifecycle state of an instance. Only one that is [StateUp] receives traffic.
type State string

// The states of an instance.
const (
	StateStarting State = "STARTING"
	StateUp       State = "UP"
	StateDraining State = "DRAINING"
	StateDown     State = "DOWN"
)

// An Instance is a registered server of a service. Its maps and slices are shared, so do not change
// them.
type Instance struct {
	Service, ID string
	Address     string
	Port        int
	// URL has the protocol, the address, the port and the base path.
	URL                string
	Protocol, BasePath string
	Ports              map[string]uint32
	Tags               map[string]string
	// Region is empty unless the instance was imported from another one.
	Zone, Region string
	State        State
	// Weight includes the effect of a traffic split in a [View], and is as registered elsewhere.
	Weight int
	// Suspect is true if the instance has timed out, and is listed only as a last resort.
	Suspect bool
	// Reasons says why the instance is not healthy.
	Reasons []string

	createRevision uint64
	ordinal        uint32
}

func newInstance(i *pb.Instance) Instance {
	state := StateDown
	if name, isKnown := pb.InstanceState_name[int32(i.State)]; isKnown && i.State != 0 {
		state = State(strings.TrimPrefix(name, "INSTANCE_STATE_"))
	}
	return Instance{
		Service: i.Service, ID: i.Id, Address: i.Address, Port: int(i.Port), URL: i.Url,
		Protocol: i.Protocol, BasePath: i.BasePath, Ports: i.Ports, Tags: i.Tags,
		Zone: i.Zone, Region: i.Region, State: state, Weight: int(i.Weight), Suspect: i.Suspect,
		Reasons: i.Reasons, createRevision: i.CreateRevision, ordinal: i.Ordinal,
	}
}

// A Filter selects instances. An empty field matches all.
type Filter struct {
	Tags map[string]string
	Zone string
	// Region lists only that region, and never fails over.
	Region string
}

func newSubscribeRequest(service string, filter *Filter) *pb.SubscribeRequest {
	request := &pb.SubscribeRequest{Service: service, HeartbeatIntervalMs: heartbeatIntervalMs}
	if f := orZero(filter); len(f.Tags) > 0 || f.Zone != "" || f.Region != "" {
		request.Filter = proto.CloneOf(&pb.InstanceFilter{Tags: f.Tags, Zone: f.Zone, Region: f.Region})
	}
	return request
}

// An InstanceEvent is one step in the history of a service.
type InstanceEvent struct {
	// Type is [EventSnapshot], [EventJoin], [EventChange], [EventLeave], [EventStale] or
	// [EventLive].
	Type EventType
	// Instances is the whole list of a snapshot, in the order of registration.
	Instances []Instance
	// Instance has joined, changed or left.
	Instance Instance
	// Reason says why an instance has left, such as "closed" or "expired".
	Reason string
	// More is true if the next event belongs to the same atomic change.
	More bool
}

// WatchInstances yields a snapshot of a service, and then every join, change and leave in order,
// also across failovers. A loop that falls behind gets only the net changes, or a new snapshot, and
// delays nothing else. An error is the last value: ctx has ended, the client is closed, or the
// cluster has rejected the watch.
func (c *Client) WatchInstances(ctx context.Context, service string, filter *Filter) iter.Seq2[InstanceEvent, error] {
	return iterate(ctx, func(ctx context.Context, emit func(InstanceEvent)) *Error {
		request := newSubscribeRequest(service, filter)
		request.AppliesSplits = true
		s := subscription{
			onSnapshot: func(instances []Instance, _ time.Duration) {
				emit(InstanceEvent{Type: EventSnapshot, Instances: instances})
			},
			onChanges: func(events []InstanceEvent) {
				for _, event := range events {
					emit(event)
				}
			},
		}
		s.onStale = func(isStale bool) { emit(InstanceEvent{Type: toStaleEvent(isStale)}) }
		return s.run(ctx, c, request)
	})
}

// A subscription turns the messages of Catalog.Subscribe into whole snapshots and revisions.
type subscription struct {
	cursor
	onSnapshot  func(instances []Instance, keepPrevious time.Duration)
	onChanges   func([]InstanceEvent)
	onRouting   func(*pb.SplitRouting)
	onPenalties func(ids []string)

	// These hold the chunks of an unfinished snapshot or revision.
	instances []Instance
	events    []InstanceEvent
}

var changeTypes = map[pb.ChangeType]EventType{
	pb.ChangeType_CHANGE_TYPE_JOIN:   EventJoin,
	pb.ChangeType_CHANGE_TYPE_CHANGE: EventChange,
	pb.ChangeType_CHANGE_TYPE_LEAVE:  EventLeave,
}

func (s *subscription) run(ctx context.Context, c *Client, request *pb.SubscribeRequest) *Error {
	if err := validate(request); err != nil {
		return err
	}
	return c.keepOpen(ctx, func(ctx context.Context, m *member) *Error {
		s.instances, s.events, request.AfterRevision = nil, nil, s.revision
		if request.WithPenalties {
			defer s.onPenalties(nil)
		}
		return receive(s.resume(ctx), m, m.data, func(ctx context.Context) (grpc.ClientStream, error) {
			return pb.NewCatalogClient(m.data).Subscribe(ctx, request)
		}, s.handle)
	}, s.isFinal)
}

func (s *subscription) handle(response *pb.SubscribeResponse) *Error {
	s.readStatus(response)
	switch kind := response.Kind.(type) {
	case *pb.SubscribeResponse_SplitRouting:
		s.onRouting(kind.SplitRouting)
	case *pb.SubscribeResponse_Penalties:
		s.onPenalties(kind.Penalties.Ids)
	case *pb.SubscribeResponse_Snapshot:
		s.events, s.instances = nil, slices.Grow(s.instances, len(kind.Snapshot.Instances))
		for _, instance := range kind.Snapshot.Instances {
			s.instances = append(s.instances, newInstance(instance))
		}
		if !kind.Snapshot.More {
			s.onSnapshot(s.instances, milliseconds(kind.Snapshot.KeepPreviousMs))
			s.instances = nil
			s.load(kind.Snapshot.Revision)
		}
	case *pb.SubscribeResponse_Changes:
		for _, change := range kind.Changes.Changes {
			eventType, isKnown := changeTypes[change.Type]
			if !isKnown {
				return s.restart(change.Type)
			}
			event := InstanceEvent{Type: eventType, Instance: newInstance(change.Instance), Reason: change.Reason, More: true}
			s.events = append(s.events, event)
		}
		if !kind.Changes.More {
			if len(s.events) > 0 {
				s.events[len(s.events)-1].More = false
				s.onChanges(s.events)
			}
			s.events, s.revision = nil, kind.Changes.Revision
		}
	}
	return nil
}
