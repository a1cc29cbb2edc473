package rollcall

import (
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// An instance whose last call failed counts as having one more request, until it succeeds or one of
// these limits is reached.
const (
	penaltyComparisons = 20
	penaltyTime        = time.Minute
)

// A shared penalty counts the same. It needs enough other instances to take the calls.
const sharedPenaltyInstancesMin = 3

const oldSide, newSide = 0, 1

type splitKey struct{}

// WithKey returns a context whose HTTP and gRPC calls stay on one side of a traffic split. A key,
// such as a user's ID, selects the same side in every SDK.
func WithKey(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, splitKey{}, key)
}

// An endpoint is an instance that receives traffic, or did so when an active call began.
type endpoint struct {
	service, id string
	// The view's mutex guards these.
	instance       *Instance
	weight         int64
	side, slot     int
	penalty        int
	penaltyExpires time.Time

	// active counts the calls in flight, and responding those of them that have their headers.
	active, responding atomic.Int32
	isRemoved          atomic.Bool
	// pools has the HTTP connections, as a *pool for each TransportOptions.
	pools sync.Map
}

// getPort returns the number of a named port, or of the main one for "". It is 0 if there is none.
func (i *Instance) getPort(name string) int {
	if name == "" {
		return i.Port
	}
	return int(i.Ports[name])
}

func (i *Instance) getHostPort(portName string) string {
	return net.JoinHostPort(i.Address, strconv.Itoa(i.getPort(portName)))
}

// A balancer picks the less loaded of two weighted samples. The view's mutex guards it.
type balancer struct {
	endpoints map[string]*endpoint
	// sides has all endpoints in oldSide, unless keys are pinned.
	sides    [2]weightedSet
	routing  *pb.SplitRouting
	reporter *reporter
	// penalized has the IDs with a shared penalty. They do not count while the list is stale.
	penalized map[string]bool
	isStale   bool
}

// set adds, updates or, for nil, removes the endpoint of an instance.
func (b *balancer) set(id string, instance *Instance) {
	isRoutable := instance != nil && instance.State == StateUp && instance.Weight > 0
	e := b.endpoints[id]
	if e != nil {
		b.sides[e.side].remove(e)
		if !isRoutable || instance.URL != e.instance.URL || !maps.Equal(instance.Ports, e.instance.Ports) {
			delete(b.endpoints, id)
			e.isRemoved.Store(true)
			if e.active.Load() > 0 {
				b.reporter.trackRemoved(e)
			}
			e.closeIdleConnections()
			e = nil
		}
	}
	if !isRoutable {
		return
	}
	if e == nil {
		e = &endpoint{service: instance.Service, id: id}
		b.endpoints[id] = e
	}
	e.instance, e.weight, e.side = instance, int64(instance.Weight), oldSide
	if _, isNew := b.label(instance); isNew && b.routing.PinsKeys {
		e.side = newSide
	}
	b.sides[e.side].add(e)
}

func (b *balancer) setRouting(routing *pb.SplitRouting) {
	b.routing = routing
	for id, e := range b.endpoints {
		b.set(id, e.instance)
	}
}

// label returns the stage of the split under which calls to an instance are reported.
func (b *balancer) label(instance *Instance) (stage string, isNew bool) {
	if b.routing.Tag == "" || instance.Region != "" {
		return "", false
	}
	version := instance.Tags[b.routing.Tag]
	if isNew = version == b.routing.NewVersion; isNew || slices.Contains(b.routing.OldVersions, version) {
		stage = b.routing.Stage
	}
	return stage, isNew
}

// chooseSide decides by the key of ctx, or else by weight, so that load does not distort the
// shares.
func (b *balancer) chooseSide(ctx context.Context) int {
	if b.sides[newSide].total == 0 {
		return oldSide
	}
	isNew := rand.Int64N(b.sides[oldSide].total+b.sides[newSide].total) < b.sides[newSide].total
	if key, hasKey := ctx.Value(splitKey{}).(string); hasKey {
		isNew = uint64(hash32(key, b.routing.HashSeed)) < b.routing.HashThreshold
	}
	if isNew {
		return newSide
	}
	return oldSide
}

// pick returns an endpoint of a side, or nil if isUsable accepts none. An idle first sample wins,
// so calls that do not overlap follow the weights.
func (b *balancer) pick(side int, isUsable func(*endpoint) bool) *endpoint {
	set := &b.sides[side]
	first := set.sample(isUsable)
	if first == nil {
		return nil
	}
	var penalized map[string]bool
	if len(b.penalized) > 0 && !b.isStale && set.hasAtLeast(sharedPenaltyInstancesMin, isUsable) {
		penalized = b.penalized
	}
	load := first.takeLoad(penalized)
	if load == 0 {
		return first
	}
	if second := set.sample(isUsable); second != first && second != nil {
		if second.takeLoad(penalized)*first.weight < load*second.weight {
			return second
		}
		return first
	}
	// An instance that hangs or fails must not win because it was sampled twice.
	other := set.sample(func(e *endpoint) bool { return e != first && isUsable(e) })
	if other != nil && (other.takeLoad(penalized)+1)*max(first.weight, other.weight) < (load+1)*other.weight {
		return other
	}
	return first
}

// takeLoad returns the active calls, plus one for any penalty. It uses up one comparison.
func (e *endpoint) takeLoad(penalized map[string]bool) int64 {
	hasPenalty := e.penalty > 0 && time.Now().Before(e.penaltyExpires)
	if e.penalty = max(e.penalty-1, 0); hasPenalty || penalized[e.id] {
		return int64(e.active.Load()) + 1
	}
	return int64(e.active.Load())
}

type outcome int

const (
	succeeded outcome = iota
	clientError
	failed
	cancelled
)

// begin counts a call, until finish.
func (v *View) begin(e *endpoint) {
	e.active.Add(1)
	v.overdue.startWait(e)
}

func (v *View) reportOverdue(e *endpoint) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.balancer.penalized[e.id] {
		v.reporter.signal(&pb.InstanceSignal{Service: v.service, Id: e.id, Kind: "overdue"})
	}
}

// finish ends a call.
func (v *View) finish(e *endpoint, result outcome, latency time.Duration) {
	if e.active.Add(-1) == 0 && e.isRemoved.Load() {
		e.closeIdleConnections()
	}
	if v.overdue.endWait(e); result == cancelled {
		return
	} else if result != failed {
		v.overdue.addResponse(latency)
	}
	v.mu.Lock()
	stage, isNew := v.balancer.label(e.instance)
	// A rollout must see the failures of its new version, so that gets no penalty.
	if e.penalty = 0; result == failed && e.side != newSide {
		e.penalty, e.penaltyExpires = penaltyComparisons, time.Now().Add(penaltyTime)
	}
	v.mu.Unlock()
	v.reporter.record(reportRow{v.service, stage, e.id, isNew}, result, latency)
}

// failWithoutInstance reports a call for which no instance was found, and returns its error.
func (v *View) failWithoutInstance(portName string) *Error {
	if v.ctx.Err() != nil {
		return context.Cause(v.ctx).(*Error)
	}
	v.reporter.record(reportRow{service: v.service}, failed, 0)
	if portName != "" {
		portName = " and has the port " + portName
	}
	return newError(ErrNoInstance, "the service %s has no instance that is UP%s", v.service, portName)
}
