package rollcall

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"google.golang.org/grpc/metadata"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// EventType says what an [InstanceEvent] or a [NodeEvent] reports.
type EventType string

// The types of events.
const (
	// EventSnapshot replaces all that the watcher knows. It comes first, and again after a gap.
	EventSnapshot EventType = "snapshot"
	EventJoin     EventType = "join"
	EventChange   EventType = "change"
	EventLeave    EventType = "leave"
	EventCreated  EventType = "created"
	EventChanged  EventType = "changed"
	EventDeleted  EventType = "deleted"
	// EventStale means that changes may be late, until EventLive.
	EventStale EventType = "stale"
	EventLive  EventType = "live"
)

func toStaleEvent(isStale bool) EventType {
	if isStale {
		return EventStale
	}
	return EventLive
}

// A cursor is the position and the freshness of a watch, which outlive each of its streams.
type cursor struct {
	onStale func(isStale bool)

	// revision belongs to epoch. It is 0 while the watch needs a snapshot.
	revision           uint64
	epoch, streamEpoch string
	isLoaded           bool
	// isStreamStale is true if the member has said so. isStale also covers a lost stream.
	isStale, isStreamStale bool
}

// resume prepares for a new stream.
func (c *cursor) resume(ctx context.Context) context.Context {
	if c.isStreamStale = false; c.revision == 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, epochHeader, c.epoch)
}

func (c *cursor) readStatus(response interface {
	GetClusterEpoch() string
	GetStale() *pb.Stale
	GetBookmark() uint64
	GetLive() uint64
}) {
	c.streamEpoch = cmp.Or(response.GetClusterEpoch(), c.streamEpoch)
	if response.GetStale() != nil {
		c.isStreamStale = true
		c.setStale(true)
	} else if revision := max(response.GetBookmark(), response.GetLive()); revision > 0 {
		c.isStreamStale = false
		if c.revision > 0 && c.epoch == c.streamEpoch {
			c.revision = max(c.revision, revision)
			c.setStale(false)
		}
	}
}

// load records a complete snapshot, once that has been published.
func (c *cursor) load(revision uint64) {
	c.revision, c.epoch, c.isLoaded = revision, c.streamEpoch, true
	c.setStale(c.isStreamStale)
}

func (c *cursor) setStale(isStale bool) {
	if c.isLoaded && c.isStale != isStale {
		c.isStale = isStale
		c.onStale(isStale)
	}
}

// restart asks for a new snapshot, in place of an event of a later release.
func (c *cursor) restart(eventType fmt.Stringer) *Error {
	c.revision = 0
	return newError("PROTOCOL", "unknown type of event %s", eventType)
}

// isFinal handles a lost stream. A watch that has data outlasts a revoked token or role.
func (c *cursor) isFinal(err *Error) bool {
	if !c.isLoaded {
		return err.isRejection() || err.Code == ErrNoInstance
	}
	c.setStale(true)
	return err.Code == ErrInvalidArgument
}

// iterate adapts a watch to an iterator. The watch runs on the goroutine of the loop, so a loop
// that blocks stops only its own stream, and one that breaks or panics leaves nothing behind.
func iterate[E any](ctx context.Context, watch func(ctx context.Context, emit func(E)) *Error) iter.Seq2[E, error] {
	return func(yield func(E, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		isWanted := true
		err := watch(ctx, func(event E) {
			if isWanted = isWanted && yield(event, nil); !isWanted {
				cancel()
			}
		})
		if isWanted && err != nil {
			yield(*new(E), err)
		}
	}
}
