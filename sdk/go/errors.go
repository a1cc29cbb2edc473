package rollcall

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// A Code identifies a kind of failure. Test for one with errors.Is(err, rollcall.ErrNoNode).
// docs/reference/errors.md lists all codes, and any of them converts to this type.
type Code string

// The codes that programs most often handle.
const (
	ErrAborted         Code = "ABORTED"
	ErrBadVersion      Code = "BAD_VERSION"
	ErrClosed          Code = "CLOSED"
	ErrDenied          Code = "DENIED"
	ErrDeregistered    Code = "DEREGISTERED"
	ErrIDInUse         Code = "ID_IN_USE"
	ErrInvalidArgument Code = "INVALID_ARGUMENT"
	ErrNoInstance      Code = "NO_INSTANCE"
	ErrNoNode          Code = "NO_NODE"
	ErrNoQuorum        Code = "NO_QUORUM"
	ErrNodeExists      Code = "NODE_EXISTS"
	ErrNotEmpty        Code = "NOT_EMPTY"
	ErrOverloaded      Code = "OVERLOADED"
	ErrSessionExpired  Code = "SESSION_EXPIRED"
	ErrTimeout         Code = "TIMEOUT"
	ErrUnauthenticated Code = "UNAUTHENTICATED"
	ErrUnavailable     Code = "UNAVAILABLE"
	ErrUnimplemented   Code = "UNIMPLEMENTED"
)

func (c Code) Error() string { return string(c) }

// Error is the type of every error that originates in this package or in a member. If a context
// has caused it, errors.Is also matches the context's error.
type Error struct {
	Code    Code
	Message string
	// Reason refines the code, such as TOKEN_EXPIRED. It is usually empty.
	Reason string
	// Hint says what to do. It may be empty.
	Hint string
	// Retryable is true if the same call can succeed later without any other change.
	Retryable bool
	// OutcomeUnknown is true if the change may have taken effect, or may still do so.
	OutcomeUnknown bool

	retryAfter time.Duration
	cause      error
}

func (e *Error) Error() string {
	text := fmt.Sprintf("rollcall: %s: %s", e.Code, e.Message)
	if e.Hint != "" {
		text += "; " + e.Hint
	}
	return text
}

// Is reports whether target is the error's code.
func (e *Error) Is(target error) bool { return target == e.Code }

// Unwrap returns the error of the context or the connection that has caused this one, or nil.
func (e *Error) Unwrap() error { return e.cause }

func newError(code Code, format string, args ...any) *Error {
	isRetryable := code == ErrUnavailable || code == ErrTimeout || code == ErrOverloaded
	return &Error{Code: code, Message: fmt.Sprintf(format, args...), Retryable: isRetryable}
}

func (e *Error) withReason(reason string) *Error {
	e.Reason = reason
	return e
}

func (e *Error) isAny(codes ...Code) bool { return slices.Contains(codes, e.Code) }

// isRejection reports whether a retry is useless until the program, its token or a rule changes.
func (e *Error) isRejection() bool {
	return e.isAny(ErrUnauthenticated, ErrDenied, ErrInvalidArgument, ErrUnimplemented, "TOO_LARGE")
}

func newClosedError() *Error { return newError(ErrClosed, "the client or this object is closed") }

// newContextError describes why ctx has ended. last is the failure that was being retried, or nil.
// It says more than a timeout does, so it keeps its code.
func newContextError(ctx context.Context, last *Error) *Error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ErrClosed) {
		return newClosedError()
	}
	err := newError(ErrAborted, "%v", cause)
	if errors.Is(cause, context.DeadlineExceeded) || ctx.Err() == context.DeadlineExceeded {
		if err = newError(ErrTimeout, "%v", cause); last != nil {
			*err = *last
			err.OutcomeUnknown = false
		}
	}
	err.cause = errors.Join(ctx.Err(), cause, err.cause)
	return err
}

// validate rejects a request that cannot be encoded, which gRPC would report as an internal error.
func validate(request proto.Message) *Error {
	if _, err := proto.Marshal(request); err != nil {
		return newError(ErrInvalidArgument, "%v", err)
	}
	return nil
}

// parseError converts the failure of an RPC. Without the member's details, it came from the
// network or a proxy, and the outcome is unknown.
func parseError(cause error, trailer metadata.MD) *Error {
	var detail pb.ErrorDetail
	if values := trailer.Get("rollcall-error-bin"); len(values) > 0 {
		if proto.Unmarshal([]byte(values[0]), &detail) == nil && detail.Code != "" {
			return fromErrorDetail(&detail)
		}
	}
	code := ErrUnavailable
	switch status.Code(cause) {
	case codes.DeadlineExceeded:
		code = ErrTimeout
	case codes.Unimplemented:
		code = ErrUnimplemented
	case codes.Unauthenticated:
		code = ErrUnauthenticated
	case codes.PermissionDenied:
		code = ErrDenied
	case codes.ResourceExhausted:
		code = "TOO_LARGE"
	}
	err := newError(code, "%s", status.Convert(cause).Message())
	err.OutcomeUnknown, err.cause = code == ErrUnavailable || code == ErrTimeout, cause
	if code == ErrUnimplemented {
		err.Hint = upgradeHint
	}
	return err
}

const upgradeHint = "this SDK needs members newer than release 0.2, so upgrade them"

func fromErrorDetail(detail *pb.ErrorDetail) *Error {
	return &Error{
		Code:           Code(detail.Code),
		Message:        detail.Message,
		Reason:         detail.Reason,
		Hint:           detail.Hint,
		Retryable:      detail.Retryable,
		OutcomeUnknown: detail.Outcome != pb.FailureOutcome_FAILURE_OUTCOME_NOT_APPLIED,
		retryAfter:     milliseconds(detail.RetryAfterMs),
	}
}

// asError converts a nil *Error into a nil error.
func asError(err *Error) error {
	if err == nil {
		return nil
	}
	return err
}

func milliseconds[N uint32 | uint64](n N) time.Duration { return time.Duration(n) * time.Millisecond }
