package takt

import (
	"context"
	"errors"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Reason identifies why the server rejected a request. Reasons are stable across versions:
//
//	errors.Is(err, takt.ErrTenantUnknown)
//
// A newer server may return a reason that has no constant in this package.
type Reason string

func (r Reason) Error() string { return string(r) }

// ErrNoDryRun is returned by a client from [Client.DryRun] for a method that does not support dry runs.
var ErrNoDryRun = errors.New("the method does not support dry runs: call it on the regular client")

// Error is the error type of every failed call. [errors.Is] matches its [Reason], and the context's error if the
// context ended.
type Error struct {
	Code codes.Code
	// Reason is empty if the error did not come from the server, for example after a broken connection.
	Reason Reason
	// Message is a human-readable description.
	Message string
	// Field names the invalid field of the request, if any.
	Field string
	// RetryAfter is how long the server asks the client to wait before a retry, or zero.
	RetryAfter time.Duration

	hinted bool // The server said that a retry helps, be it at once.
	cause  error
}

func (e *Error) Error() string {
	why := string(e.Reason)
	if why == "" {
		why = e.Code.String()
	}
	return "takt: " + e.Message + " (" + why + ")"
}

// Is reports whether target is the reason of e.
func (e *Error) Is(target error) bool { return e.Reason != "" && target == error(e.Reason) }

// Unwrap returns the underlying client-side error, if any.
func (e *Error) Unwrap() error { return e.cause }

// GRPCStatus returns the gRPC status of e, so that [status.Code] works with it.
func (e *Error) GRPCStatus() *status.Status { return status.New(e.Code, e.Message) }

// passing reports whether the same request may succeed later.
func (e *Error) passing() bool {
	return e.Code == codes.Unavailable || e.Code == codes.ResourceExhausted && e.hinted
}

// during adds to the last failure of a call that its context has ended, if it has.
func (e *Error) during(ctx context.Context) *Error {
	if err := ctx.Err(); err != nil {
		e.cause = errors.Join(e.cause, err)
	}
	return e
}

// local is a failure on this side.
func local(code codes.Code, cause error) *Error {
	return &Error{Code: code, Message: cause.Error(), cause: cause}
}

// refusal reads an error of gRPC.
func refusal(err error) *Error {
	if known, ok := errors.AsType[*Error](err); ok {
		return known
	}
	answer := status.Convert(err)
	e := &Error{Code: answer.Code(), Message: answer.Message()}
	if e.Code == codes.DeadlineExceeded {
		// The server has the deadline too, and may be the first to notice.
		e.cause = context.DeadlineExceeded
	}
	for _, detail := range answer.Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			e.Reason = Reason(detail.GetReason())
		case *errdetails.RetryInfo:
			e.RetryAfter, e.hinted = detail.GetRetryDelay().AsDuration(), true
		case *errdetails.BadRequest:
			if violations := detail.GetFieldViolations(); len(violations) > 0 {
				e.Field = violations[0].GetField()
			}
		}
	}
	return e
}
