package rollcall

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// CheckStatus is the result of a health check. A critical one takes the instance out of traffic.
type CheckStatus string

// The results of a check.
const (
	CheckPassing  CheckStatus = "passing"
	CheckWarning  CheckStatus = "warning"
	CheckCritical CheckStatus = "critical"
)

// A Check is a health check of an instance. It has either a Probe, or a Status that
// [Registration.ReportCheck] changes.
type Check struct {
	ID string
	// Status defaults to [CheckPassing].
	Status CheckStatus
	// Probe is called repeatedly. The instance is STARTING until it has returned nil once, and DOWN
	// after two failures in a row. Every reader of the service can see the text of its error.
	Probe func(context.Context) error
	// Interval defaults to 5 s, and Timeout to 2 s.
	Interval, Timeout time.Duration
}

func (r *Registration) addChecks() *Error {
	r.options.Checks = slices.Clone(r.options.Checks)
	for i, check := range r.options.Checks {
		isRepeated := slices.ContainsFunc(r.options.Checks[:i], func(c Check) bool { return c.ID == check.ID })
		if check.ID == "" || isRepeated || check.Interval < 0 || check.Timeout < 0 {
			return newError(ErrInvalidArgument, "the check %q needs a unique ID, and no negative duration", check.ID)
		}
		if check.Probe != nil {
			r.pendingChecks++
		} else {
			report := &pb.CheckReport{Id: check.ID, Status: string(cmp.Or(check.Status, CheckPassing))}
			r.request.Checks = append(r.request.Checks, report)
		}
	}
	return nil
}

// getState needs r.mu.
func (r *Registration) getState() pb.InstanceState {
	switch {
	case r.ctx.Err() != nil:
		return pb.InstanceState_INSTANCE_STATE_DRAINING
	case r.isReady && r.pendingChecks == 0:
		return pb.InstanceState_INSTANCE_STATE_UP
	}
	return pb.InstanceState_INSTANCE_STATE_STARTING
}

// SetReady lets an instance receive traffic that was registered with Starting. If the cluster
// cannot be reached, it returns an error, and the change is applied as soon as it can.
func (r *Registration) SetReady(ctx context.Context) error {
	r.modify(func() { r.isReady = true })
	return asError(r.update(ctx, r.sendState))
}

// ReportCheck sets the result of a check, and adds the check if it is new. If the cluster cannot be
// reached, it returns an error, and the change is applied as soon as it can.
func (r *Registration) ReportCheck(ctx context.Context, id string, status CheckStatus, output string) error {
	return asError(r.reportCheck(ctx, &pb.CheckReport{Id: id, Status: string(status), Output: output}))
}

func (r *Registration) reportCheck(ctx context.Context, report *pb.CheckReport) *Error {
	report.Output = truncate(report.Output, checkOutputBytesMax)
	if err := validateCheck(report); err != nil {
		return err
	}
	hasID := func(c *pb.CheckReport) bool { return c.Id == report.Id }
	r.modify(func() { r.request.Checks = append(slices.DeleteFunc(r.request.Checks, hasID), report) })
	err := r.update(ctx, func(ctx context.Context) *Error {
		return r.invoke(ctx, pb.Catalog_ReportCheck_FullMethodName, &pb.ReportCheckResponse{}, func() proto.Message {
			latest := report // A concurrent call may have a newer result.
			if i := slices.IndexFunc(r.request.Checks, hasID); i >= 0 {
				latest = r.request.Checks[i]
			}
			return &pb.ReportCheckRequest{Service: r.request.Service, Id: r.request.Id, Check: latest}
		})
	})
	if err != nil && err.isAny(ErrInvalidArgument, "TOO_LARGE") {
		// The member would reject every later stream that carries this check.
		r.modify(func() { r.request.Checks = slices.DeleteFunc(r.request.Checks, hasID) })
	}
	return err
}

func validateCheck(report *pb.CheckReport) *Error {
	if !slices.Contains([]CheckStatus{CheckPassing, CheckWarning, CheckCritical}, CheckStatus(report.Status)) {
		return newError(ErrInvalidArgument, "the status is %q; use passing, warning or critical", report.Status)
	}
	return validate(report)
}

func (r *Registration) sendState(ctx context.Context) *Error {
	return r.invoke(ctx, pb.Catalog_SetState_FullMethodName, &pb.SetStateResponse{}, r.buildSetState)
}

func (r *Registration) buildSetState() proto.Message {
	return &pb.SetStateRequest{Service: r.request.Service, Id: r.request.Id, State: r.getState()}
}

// update sends a change that is already in r.request. If that fails, a new stream carries it.
func (r *Registration) update(ctx context.Context, send func(context.Context) *Error) *Error {
	ctx, cancel := withDefaultTimeout(ctx, callTimeout)
	defer cancel()
	ctx, stop := join(ctx, r.ctx)
	defer stop()
	err := send(ctx)
	if err != nil && r.ctx.Err() != nil {
		return newClosedError()
	}
	if err != nil && r.streams.Err() == nil && !err.isAny(ErrInvalidArgument, "TOO_LARGE") {
		err = new(*err)
		err.OutcomeUnknown = true
		wake(r.reopen)
	}
	return err
}

// invoke makes an RPC about the instance on the connection of its stream, and retries until ctx
// ends. build runs under r.mu, and returns the current desired value, so a repeat is harmless.
func (r *Registration) invoke(ctx context.Context, method string, response proto.Message, build func() proto.Message) *Error {
	select {
	case r.updating <- struct{}{}:
		defer func() { <-r.updating }()
	case <-ctx.Done():
		return newContextError(ctx, nil)
	}
	for failures := 0; ; failures++ {
		s, err := r.awaitStream(ctx)
		if err != nil {
			return err
		}
		r.mu.Lock()
		request := build()
		r.mu.Unlock()
		attemptCtx, stop := join(ctx, s.member.ctx)
		err = s.channel.invoke(attemptCtx, method, request, response)
		if stop(); err == nil || !err.Retryable && !err.isAny(ErrNoNode, ErrSessionExpired) {
			return err
		}
		if !sleep(ctx, backoff(failures, backoffMin, backoffMax/4)) {
			return newContextError(ctx, err)
		}
	}
}

// runProbe runs a check until the drain begins. A probe that ignores its context counts as timed
// out for as long as it runs, and is not started a second time meanwhile.
func (r *Registration) runProbe(check Check) {
	timeout, failures := cmp.Or(check.Timeout, 2*time.Second), 0
	var running chan error
	var reported *pb.CheckReport
	for ok := true; ok && r.streams.Err() == nil; ok = sleep(r.ctx, cmp.Or(check.Interval, 5*time.Second)) {
		ctx, cancel := context.WithTimeout(r.ctx, timeout)
		if running == nil {
			result := make(chan error, 1)
			go func() { result <- callRecovering(func() error { return check.Probe(ctx) }, r.client) }()
			running = result
		}
		var err error
		select {
		case err = <-running:
			running = nil
		case <-ctx.Done():
			err = newError(ErrTimeout, "no result within %v", timeout)
		}
		report := &pb.CheckReport{Id: check.ID, Status: string(CheckPassing)}
		if failures++; err == nil {
			failures = 0
		} else {
			report.Status, report.Output, report.TimedOut = string(CheckCritical), err.Error(), ctx.Err() != nil
		}
		cancel()
		isChange := report.Status != reported.GetStatus() || report.TimedOut != reported.GetTimedOut()
		if r.ctx.Err() != nil || !isChange || err != nil && (reported == nil || failures < 2) {
			continue
		}
		isFirst := reported == nil
		reported = report
		if err := r.reportCheck(r.ctx, report); err != nil && err.isRejection() {
			r.client.warn("cannot report a check", err)
		}
		if isFirst {
			r.modify(func() { r.pendingChecks-- })
			_ = r.update(r.ctx, r.sendState)
		}
	}
}
