package rollcall

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// Scope selects the nodes of a watch.
type Scope pb.WatchScope

// The scopes of a watch.
const (
	ScopeNode     = Scope(pb.WatchScope_WATCH_SCOPE_NODE)
	ScopeChildren = Scope(pb.WatchScope_WATCH_SCOPE_CHILDREN)
	ScopeSubtree  = Scope(pb.WatchScope_WATCH_SCOPE_SUBTREE)
)

// A NodeEvent is one step in the history of the watched nodes.
type NodeEvent struct {
	// Type is [EventSnapshot], [EventCreated], [EventChanged], [EventDeleted], [EventStale] or
	// [EventLive].
	Type EventType
	// Nodes is the content of a snapshot, by path.
	Nodes []Node
	// Node was created, changed or deleted.
	Node Node
	// More is true if the next event belongs to the same atomic change.
	More bool
}

// Watch yields a snapshot of the nodes in scope, which need not exist, and then every change in
// order, also across failovers. A loop that falls far behind gets a new snapshot, and delays
// nothing else. An error is the last value: ctx has ended, the client is closed, or the cluster has
// rejected the watch.
func (c *Client) Watch(ctx context.Context, path string, scope Scope) iter.Seq2[NodeEvent, error] {
	return iterate(ctx, func(ctx context.Context, emit func(NodeEvent)) *Error {
		return c.watch(ctx, path, scope, emit)
	})
}

func (c *Client) watch(ctx context.Context, path string, scope Scope, emit func(NodeEvent)) *Error {
	request := &pb.WatchRequest{Path: path, Scope: pb.WatchScope(scope), HeartbeatIntervalMs: heartbeatIntervalMs}
	if err := validate(request); err != nil {
		return err
	}
	w := &nodeWatch{emit: emit}
	w.onStale = func(isStale bool) { emit(NodeEvent{Type: toStaleEvent(isStale)}) }
	return c.keepOpen(ctx, func(ctx context.Context, m *member) *Error {
		w.nodes, w.events, request.Start = nil, nil, &pb.WatchRequest_Snapshot{Snapshot: true}
		if w.revision > 0 {
			request.Start = &pb.WatchRequest_AfterRevision{AfterRevision: w.revision}
		}
		return receive(w.resume(ctx), m, m.data, func(ctx context.Context) (grpc.ClientStream, error) {
			return pb.NewTreeClient(m.data).Watch(ctx, request)
		}, w.handle)
	}, w.isFinal)
}

// A nodeWatch turns the messages of Tree.Watch into whole snapshots and revisions.
type nodeWatch struct {
	cursor
	emit func(NodeEvent)
	// These hold the chunks of an unfinished snapshot or revision.
	nodes  map[string]Node
	events []NodeEvent
}

// nodeEventTypes maps the events that change no data to "".
var nodeEventTypes = map[pb.EventType]EventType{
	pb.EventType_EVENT_TYPE_CREATED:        EventCreated,
	pb.EventType_EVENT_TYPE_CHANGED:        EventChanged,
	pb.EventType_EVENT_TYPE_DELETED:        EventDeleted,
	pb.EventType_EVENT_TYPE_OVERRIDDEN:     "",
	pb.EventType_EVENT_TYPE_HEALTH_CHANGED: "",
}

func (w *nodeWatch) handle(response *pb.WatchResponse) *Error {
	w.readStatus(response)
	if snapshot := response.GetSnapshot(); snapshot != nil {
		if w.nodes == nil || snapshot.Restarted {
			w.nodes, w.events, w.revision = map[string]Node{}, nil, 0
		}
		for _, item := range snapshot.Nodes {
			w.nodes[item.Node.GetPath()] = fromNodeMessage(item.Node)
		}
		if snapshot.Complete {
			nodes := slices.SortedFunc(maps.Values(w.nodes), func(a, b Node) int { return strings.Compare(a.Path, b.Path) })
			w.nodes = nil
			w.emit(NodeEvent{Type: EventSnapshot, Nodes: nodes})
			w.load(snapshot.Revision)
		}
	}
	events := response.GetEvents()
	for _, event := range events.GetEvents() {
		eventType, isKnown := nodeEventTypes[event.Type]
		switch node := fromNodeMessage(event.Node); {
		case !isKnown:
			return w.restart(event.Type)
		case eventType == "":
		case w.nodes == nil:
			w.events = append(w.events, NodeEvent{Type: eventType, Node: node})
		case eventType == EventDeleted:
			delete(w.nodes, node.Path)
		default:
			w.nodes[node.Path] = node
		}
	}
	if events != nil && !events.More && w.nodes == nil {
		for i, event := range w.events {
			event.More = i < len(w.events)-1
			w.emit(event)
		}
		w.events, w.revision = nil, events.Revision
	}
	return nil
}

// A Value is the data of one node, which the cluster keeps current by push. It keeps its last data
// through an outage.
type Value struct {
	cache
	data   []byte
	exists bool
}

// Value returns a cached value once it is loaded. The node need not exist. ctx limits only that
// wait, by default to 10 s.
func (c *Client) Value(ctx context.Context, path string) (*Value, error) {
	v := &Value{}
	err := v.start(c, func(ctx context.Context) *Error { return c.watch(ctx, path, ScopeNode, v.apply) }, func() {})
	if err != nil {
		return nil, err
	}
	if err := v.awaitLoad(ctx, c); err != nil {
		return nil, err
	}
	return v, nil
}

// Get returns a copy of the data without any I/O, and whether the node exists.
func (v *Value) Get() (data []byte, exists bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.data), v.exists
}

func (v *Value) apply(event NodeEvent) {
	v.update(func() {
		switch {
		case event.Type == EventStale || event.Type == EventLive:
			v.isStale = event.Type == EventStale
		case event.More:
		case event.Type == EventCreated || event.Type == EventChanged:
			v.data, v.exists = event.Node.Data, true
		case len(event.Nodes) > 0:
			v.data, v.exists, v.isLoaded = event.Nodes[0].Data, true, true
		default:
			v.data, v.exists, v.isLoaded = nil, false, true
		}
	})
}
