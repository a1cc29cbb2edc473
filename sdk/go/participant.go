package rollcall

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// The work on a key is called again after these delays if it fails.
const restartDelayMin, restartDelayMax = 200 * time.Millisecond, 30 * time.Second

// A participant is one place in the group. The mutex of the group guards it.
type participant struct {
	*Group
	lease       *lease
	name, epoch string
	// runs has every token that was started and whose confirmation is not yet known to be stored.
	runs      map[OwnedKey]*keyRun
	running   sync.WaitGroup
	sequence  uint64
	sentOffer *pb.KeyOffer
	// isStopping declines all keys. haveFailuresChanged asks for a new list of failing keys.
	isStopping, haveFailuresChanged bool
}

type keyRun struct {
	cancel   context.CancelCauseFunc
	returned chan struct{}
	failure  string
	// isStopped is true once the work has returned. confirmation is the sequence number of the
	// message that has said so, or 0 if one is due.
	isStopped    bool
	confirmation uint64
}

func (g *Group) newParticipant() *participant {
	l := g.client.newLease(g.options.LeaseTimeout)
	p := &participant{Group: g, lease: l, runs: map[OwnedKey]*keyRun{}}
	l.build, l.onExpired = p.buildRequest, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if l.getRemaining() <= 0 {
			p.cancelAll(newLeaseError())
		}
	}
	l.open = func(ctx context.Context, api pb.CoordinationClient) (grpc.ClientStream, error) {
		return api.Participate(ctx)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.current = p
	return p
}

// run keeps the place. When the group's context ends, it hands each key over as its work returns.
func (p *participant) run() *Error {
	ctx, cancel := context.WithCancel(p.client.ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, func() {
		if p.stop(newContextError(p.ctx, nil)); await(ctx, p.whenIdle()) {
			p.lease.leave(cancel)
		}
	})()
	err := keepLease(ctx, p.lease, p.handle)
	p.stop(cmp.Or(err, newClosedError()))
	return err
}

func (p *participant) stop(cause *Error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isStopping = true
	p.cancelAll(cause)
	wake(p.lease.send)
}

func (p *participant) cancelAll(cause *Error) {
	for _, run := range p.runs {
		run.cancel(cause)
	}
}

// whenIdle returns a channel that is closed when all work has returned. Call stop first.
func (p *participant) whenIdle() <-chan struct{} {
	idle := make(chan struct{})
	go func() { p.running.Wait(); close(idle) }()
	return idle
}

var noKeys = &pb.KeyOffer{}

func (p *participant) buildRequest(lease *pb.LeaseRequest, isFirst bool) proto.Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	keys, offer := &pb.ShareRequest{}, p.offer
	request := &pb.ParticipateRequest{Lease: lease}
	if isFirst {
		request.Path, request.Value, request.HeartbeatIntervalMs = p.path, p.options.Value, heartbeatIntervalMs
	}
	if p.isStopping {
		offer = noKeys
	}
	if isFirst || offer != p.sentOffer {
		keys.Offer, p.sentOffer = offer, offer
	}
	if isFirst || p.haveFailuresChanged {
		keys.Failing, p.haveFailuresChanged = &pb.KeyFailures{}, false
	}
	for key, run := range p.runs {
		if run.isStopped && run.confirmation == 0 {
			keys.Stopped = append(keys.Stopped, &pb.KeyToken{Key: key.Key, FencingToken: key.FencingToken})
			run.confirmation = p.sequence + 1
		}
		if keys.Failing != nil && run.failure != "" && len(keys.Failing.Keys) < failingKeysMax {
			keys.Failing.Keys = append(keys.Failing.Keys, &pb.KeyFailure{Key: key.Key, Error: run.failure})
		}
	}
	if keys.Offer != nil || keys.Failing != nil || keys.Stopped != nil {
		p.sequence++
		keys.Sequence, request.Keys = p.sequence, keys
	}
	return request
}

func (p *participant) handle(response *pb.ParticipateResponse) *Error {
	epoch := cmp.Or(response.ClusterEpoch, p.epoch)
	if p.name != "" && (response.Participant != p.name || epoch != p.epoch) && !p.lease.isLeaving.Load() {
		return newError(ErrSessionExpired, "the participant %s is gone", p.name)
	}
	p.name, p.epoch = response.Participant, epoch
	p.lease.extend(response.Lease)
	select {
	case <-p.joined:
	default:
		close(p.joined)
	}
	if detail := response.Keys.GetError(); detail != nil {
		p.client.warn("the cluster cannot move the keys of a group; retrying", fromErrorDetail(detail))
	}
	if response.Keys != nil {
		p.follow(response.Keys)
	}
	return nil
}

// follow obeys the member's orders. A token never runs again once it has stopped.
func (p *participant) follow(orders *pb.ShareResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	named, moved := map[OwnedKey]bool{}, newError(ErrAborted, "the key is moving to another owner")
	for i, token := range slices.Concat(orders.Start, orders.Stop, orders.Lost) {
		key, isStart := OwnedKey{token.Key, token.FencingToken}, i < len(orders.Start)
		run := p.runs[key]
		if run == nil && isStart && !p.isStopping {
			run = p.start(key)
		} else if run == nil {
			run = &keyRun{cancel: func(error) {}, isStopped: true}
		}
		if p.runs[key], named[key] = run, true; run.isStopped {
			run.confirmation = 0
			wake(p.lease.send)
		} else if !isStart {
			run.cancel(moved)
		}
	}
	for key, run := range p.runs {
		if orders.IsComplete && !named[key] {
			run.cancel(moved)
		}
		if run.confirmation > 0 && run.confirmation <= orders.Applied {
			delete(p.runs, key)
		}
	}
}

// start runs a key once the work of its last ownership has returned.
func (p *participant) start(key OwnedKey) *keyRun {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(p.ctx))
	run, previous := &keyRun{cancel: cancel, returned: make(chan struct{})}, p.lastRuns[key.Key]
	p.lastRuns[key.Key] = run
	p.running.Go(func() {
		if previous != nil {
			<-previous.returned
		}
		p.supervise(ctx, key, run)
		p.setFailure(run, "")
		p.mu.Lock()
		defer p.mu.Unlock()
		if run.isStopped = true; p.lastRuns[key.Key] == run {
			delete(p.lastRuns, key.Key)
		}
		close(run.returned)
		wake(p.lease.send)
	})
	return run
}

// supervise calls the work until it succeeds, and returns when the ownership has ended.
func (p *participant) supervise(ctx context.Context, key OwnedKey, run *keyRun) {
	for failures := 0; (leaseContext{ctx, p.lease}).Err() == nil; failures++ {
		// Each call has its own context, which ends whatever a failed one has left running.
		callCtx, cancel := context.WithCancel(ctx)
		recovery := time.AfterFunc(restartDelayMax, func() { p.setFailure(run, "") })
		err := callRecovering(func() error { return p.work(leaseContext{callCtx, p.lease}, key) }, p.client)
		if !recovery.Stop() {
			failures = 0
		}
		if err == nil || ctx.Err() != nil {
			p.setFailure(run, "")
			<-ctx.Done()
			cancel()
			return
		}
		cancel()
		p.client.warn("the work on a key has failed, and will be called again", fmt.Errorf("%s of %s: %w", key.Key, p.path, err))
		p.setFailure(run, cmp.Or(truncate(err.Error(), keyErrorBytesMax), "failed"))
		sleep(ctx, backoff(failures, restartDelayMin, restartDelayMax))
	}
}

func (p *participant) setFailure(run *keyRun, failure string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if run.failure != failure {
		run.failure, p.haveFailuresChanged = failure, true
		wake(p.lease.send)
	}
}
