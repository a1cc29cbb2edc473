package rollcall

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// A View is the instance list of a service, which the cluster keeps current by push. It keeps its
// last list through an outage.
type View struct {
	cache
	service  string
	reporter *reporter
	overdue  overdueDetector

	// The mutex of the cache guards the rest. listed is what the view publishes. It has the same
	// content as cluster, except while previous is set.
	cluster, listed map[string]*Instance
	// previous is the list from before a restore, less the instances that have been heard of since.
	// It is newer than the backup, so it counts until the servers have registered again.
	previous     map[string]*Instance
	restoreTimer *time.Timer
	balancer     balancer
}

// Discover returns a view of a service once it has a list, which may be empty. ctx limits only that
// wait, by default to 10 s. Keep the view for as long as you call the service.
func (c *Client) Discover(ctx context.Context, service string, filter *Filter) (*View, error) {
	v, err := c.newView(service, filter)
	if err != nil {
		return nil, err
	}
	if err := v.awaitLoad(ctx, c); err != nil {
		return nil, err
	}
	return v, nil
}

func (c *Client) newView(service string, filter *Filter) (*View, *Error) {
	v := &View{service: service, reporter: c.reporter, listed: map[string]*Instance{}}
	v.balancer = balancer{endpoints: map[string]*endpoint{}, routing: &pb.SplitRouting{}, reporter: c.reporter}
	request := newSubscribeRequest(service, filter)
	request.WithSplitRouting, request.WithPenalties, v.overdue.report = true, true, v.reportOverdue
	s := &subscription{onSnapshot: v.replace, onChanges: v.apply, onPenalties: v.setPenalties}
	s.onStale = func(isStale bool) { v.update(func() { v.isStale, v.balancer.isStale = isStale, isStale }) }
	s.onRouting = func(routing *pb.SplitRouting) { v.update(func() { v.balancer.setRouting(routing) }) }
	return v, v.start(c, func(ctx context.Context) *Error { return s.run(ctx, c, request) }, func() {
		v.forgetPrevious()
		for id := range v.balancer.endpoints {
			v.balancer.set(id, nil)
		}
	})
}

// Instances returns a copy of the list, in the order of registration.
func (v *View) Instances() []Instance {
	v.mu.Lock()
	listed := slices.Collect(maps.Values(v.listed))
	v.mu.Unlock()
	slices.SortFunc(listed, func(a, b *Instance) int {
		return cmp.Or(cmp.Compare(a.createRevision, b.createRevision), cmp.Compare(a.ordinal, b.ordinal))
	})
	instances := make([]Instance, len(listed))
	for i, instance := range listed {
		instances[i] = *instance
	}
	return instances
}

// Ready waits until the service has an instance that receives traffic.
func (v *View) Ready(ctx context.Context) error {
	return asError(v.awaitState(ctx, func() bool { return len(v.balancer.endpoints) > 0 }))
}

func (v *View) replace(instances []Instance, keepPrevious time.Duration) {
	cluster := make(map[string]*Instance, len(instances))
	for _, instance := range instances {
		cluster[instance.ID] = &instance
	}
	v.update(func() {
		if keepPrevious > 0 && len(v.listed) > 0 {
			v.forgetPrevious()
			var timer *time.Timer
			timer = time.AfterFunc(keepPrevious, func() {
				v.update(func() {
					if v.restoreTimer == timer {
						v.forgetPrevious()
						v.publishAll()
					}
				})
			})
			v.previous, v.restoreTimer = maps.Clone(v.listed), timer
		}
		v.cluster, v.isLoaded = cluster, true
		v.publishAll()
	})
}

func (v *View) apply(events []InstanceEvent) {
	v.update(func() {
		for _, event := range events {
			id := event.Instance.ID
			if event.Type != EventLeave {
				v.cluster[id] = new(event.Instance)
			} else if delete(v.cluster, id); event.Reason != "restored" {
				delete(v.previous, id)
			}
			v.publish(id)
		}
	})
}

// setPenalties does not notify, because a penalty is no change of the list.
func (v *View) setPenalties(ids []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.balancer.penalized = map[string]bool{}
	for _, id := range ids {
		v.balancer.penalized[id] = true
	}
}

func (v *View) forgetPrevious() {
	if v.restoreTimer != nil {
		v.restoreTimer.Stop()
	}
	v.previous, v.restoreTimer = nil, nil
}

func (v *View) publishAll() {
	for id := range v.cluster {
		v.publish(id)
	}
	for id := range v.listed {
		v.publish(id)
	}
}

// publish brings the list and the balancer up to date for one instance.
func (v *View) publish(id string) {
	instance := v.cluster[id]
	if v.previous != nil && (instance == nil || slices.Contains(instance.Reasons, "restored")) {
		instance = v.previous[id]
	} else if v.previous != nil && v.listed[id] != instance {
		delete(v.previous, id)
		for otherID, other := range v.previous {
			if other.URL == instance.URL {
				delete(v.previous, otherID)
				v.publish(otherID)
			}
		}
	}
	if instance == nil {
		delete(v.listed, id)
	} else {
		v.listed[id] = instance
	}
	v.balancer.set(id, instance)
}
