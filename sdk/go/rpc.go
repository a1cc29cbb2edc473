package rollcall

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

const epochHeader = "rollcall-cluster-epoch"

type callKind bool

const read, write callKind = false, true

// call makes a unary RPC, and retries it until the deadline. It never resends a write whose outcome
// is unknown.
func (c *Client) call(ctx context.Context, kind callKind, method string, request, response proto.Message) *Error {
	if err := validate(request); err != nil {
		return err
	}
	ctx, cancel := withDefaultTimeout(ctx, callTimeout)
	defer cancel()
	ctx, stop := join(ctx, c.ctx)
	defer stop()
	for failures := 0; ; failures++ {
		m, err := c.members.await(ctx)
		if err != nil {
			return err
		}
		if kind == write {
			m.writes.RLock()
			err = m.data.invoke(ctx, method, request, response)
			m.writes.RUnlock()
		} else {
			attemptCtx, stop := join(ctx, m.ctx)
			if err = m.data.invoke(attemptCtx, method, request, response); err != nil {
				err.OutcomeUnknown = false
			}
			stop()
		}
		if err != nil && ctx.Err() != nil && err.cause != nil {
			isUnknown := err.OutcomeUnknown
			err = newContextError(ctx, nil)
			err.OutcomeUnknown = isUnknown
			return err
		}
		if err == nil || !err.Retryable || err.OutcomeUnknown {
			return err
		}
		if !sleep(ctx, max(err.retryAfter, backoff(failures, backoffMin, backoffMax/4))) {
			return newContextError(ctx, err)
		}
	}
}

// invoke makes one attempt. A request that no connection has taken was not applied.
func (ch *channel) invoke(ctx context.Context, method string, request, response proto.Message) *Error {
	var trailer metadata.MD
	var remote peer.Peer
	cause := ch.Invoke(ctx, method, request, response, grpc.Trailer(&trailer), grpc.Peer(&remote))
	if cause == nil {
		return nil
	}
	err := parseError(cause, trailer)
	err.OutcomeUnknown = err.OutcomeUnknown && remote.Addr != nil
	return err
}

// keepOpen runs a stream on the current member, and again after each failure that isFinal rejects.
func (c *Client) keepOpen(ctx context.Context, stream func(context.Context, *member) *Error, isFinal func(*Error) bool) *Error {
	ctx, cancel := join(ctx, c.ctx)
	defer cancel()
	for failures := 0; ; {
		m, err := c.members.await(ctx)
		start := time.Now()
		if err == nil {
			streamCtx, stop := join(ctx, m.ctx)
			err = stream(streamCtx, m)
			stop()
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil && m == nil:
			return err
		case ctx.Err() != nil:
			return newContextError(ctx, nil)
		case isFinal(err):
			return err
		case m == nil || m.ctx.Err() != nil:
			continue // The search for the next member has its own backoff.
		case err.isRejection() || err.Code == "QUOTA_EXCEEDED":
			c.warn("the cluster rejects a stream with "+string(err.Code)+"; retrying", err)
		}
		if time.Since(start) > stableTime {
			failures = 0
		}
		sleep(ctx, max(err.retryAfter, backoff(failures, backoffMin, backoffMax)))
		failures++
	}
}

// A response is a pointer to the message R of a stream.
type response[R any] interface {
	*R
	GetHeartbeat() *pb.Heartbeat
}

// receive opens a stream, and passes its messages other than heartbeats to handle. It returns when
// that or the stream fails, with the cause io.EOF if the member has ended it with OK. If the member
// hangs or is unavailable, receive marks it as failed.
func receive[R any, P response[R]](ctx context.Context, m *member, ch *channel, open func(context.Context) (grpc.ClientStream, error), handle func(P) *Error) *Error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := newSilenceDetector(m, ch)
	defer silence.stop()
	stream, cause := open(ctx)
	var trailer metadata.MD
	for nextBytes := uint32(0); cause == nil; {
		response := P(new(R))
		silence.start(nextBytes)
		if cause = stream.RecvMsg(response); cause != nil {
			trailer = stream.Trailer()
			break
		}
		silence.stop()
		heartbeat := response.GetHeartbeat()
		if nextBytes = heartbeat.GetNextMessageBytes(); heartbeat == nil {
			if err := handle(response); err != nil {
				return err
			}
		}
	}
	if failure, hasFailed := errors.AsType[*Error](context.Cause(m.ctx)); hasFailed && ctx.Err() != nil {
		if !failure.isRejection() && failure.Code != ErrClosed {
			return newError(ErrUnavailable, "%s", failure.Message).withReason(failure.Reason)
		}
		return new(*failure)
	}
	err := parseError(cause, trailer)
	if err.OutcomeUnknown = false; err.Reason == "" {
		err.Reason = ch.getTLSReason()
	}
	if ctx.Err() == nil && cause != io.EOF && err.isAny(ErrUnavailable, ErrNoQuorum, "BEHIND", "CORRUPT") {
		m.fail(newError(ErrUnavailable, "the member %s failed: %s", m.endpoint, err.Message).withReason(err.Reason))
	}
	return err
}

// A silenceDetector marks a member as failed if a stream waits too long for a message. It counts
// neither a pause of this process, nor time in which large messages occupy the connection.
type silenceDetector struct {
	member  *member
	channel *channel

	mu         sync.Mutex
	timer      *time.Timer
	since, due time.Time // due is zero while the stream is not being read
	traffic    int64
}

func newSilenceDetector(m *member, ch *channel) *silenceDetector {
	d := &silenceDetector{member: m, channel: ch}
	d.timer = time.AfterFunc(time.Hour, d.check)
	d.start(0)
	return d
}

func (d *silenceDetector) start(nextMessageBytes uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.since, d.traffic = time.Now(), d.channel.traffic.Load()
	d.wait(d.since, silenceTimeout+time.Duration(nextMessageBytes)*time.Second/slowestLinkBytes)
}

func (d *silenceDetector) wait(now time.Time, timeout time.Duration) {
	d.due = now.Add(timeout)
	d.timer.Reset(timeout)
}

func (d *silenceDetector) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.due = time.Time{}
	d.timer.Stop()
}

func (d *silenceDetector) check() {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if d.due.IsZero() || now.Before(d.due) {
		return
	}
	if wasPaused := now.Sub(d.due) > silenceTimeout/10; wasPaused {
		d.wait(now, silenceTimeout/2)
		return
	}
	// The kernel accepts bytes for a hung member too, so some must also keep arriving.
	isBusy := d.channel.traffic.Load()-d.traffic >= slowestLinkBytes && now.Sub(d.since) < transferTimeMax
	if idle := now.Sub(processStart) - time.Duration(d.channel.lastRead.Load()); isBusy && idle < silenceTimeout {
		d.wait(now, silenceTimeout-idle)
		return
	}
	d.member.fail(newError(ErrUnavailable, "the member %s has sent nothing for %v; it hangs, is "+
		"unreachable, or runs release 0.2, which this SDK cannot use", d.member.endpoint, silenceTimeout))
}
