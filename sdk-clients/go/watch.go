package takt

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"google.golang.org/grpc/codes"

	adminv1 "takt.example/sdk-clients/go/gen/takt/admin/v1"
)

// silenceMax is five of the server's heartbeats.
const silenceMax = 10 * time.Second

// Watch yields changes, one complete revision at a time. It always yields the first response, and after that only
// responses that have changes or have Reset set. On Reset, discard your state: the response is a full snapshot.
//
// If the connection breaks or is silent for ten seconds, Watch resumes after the last complete revision. It ends
// only with the error of ctx or an error that is not retryable. The request may be nil, and is not modified.
func (c *Client) Watch(ctx context.Context, request *adminv1.WatchRequest) iter.Seq2[*adminv1.WatchResponse, error] {
	return func(yield func(*adminv1.WatchResponse, error) bool) {
		w := watch{conn: c.conn, request: clone(request), attempts: attempts{credential: c.conn.credential}}
		for {
			failure := w.follow(ctx, yield)
			if failure == nil {
				return
			}
			if err := w.attempts.again(ctx, failure, failure.passing()); err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

type watch struct {
	conn     conn
	request  *adminv1.WatchRequest // Where to resume.
	attempts attempts
	begun    bool // The caller has had the first answer.
}

// follow yields what one stream brings. It returns why that ended, or nil when the caller has had enough.
func (w *watch) follow(ctx context.Context, yield func(*adminv1.WatchResponse, error) bool) *Error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(silenceMax, func() { cancel(errSilent) })
	defer silence.Stop()

	signed, err := w.attempts.sign(ctx)
	if err != nil {
		return refusal(err)
	}
	stream, err := adminv1.NewResourceServiceClient(w.conn.channel).Watch(signed, w.request)
	if err != nil {
		return broken(ctx, err, false)
	}
	var whole *adminv1.WatchResponse
	for heard := false; ; heard = true {
		part, err := stream.Recv()
		if err != nil {
			return broken(ctx, err, heard)
		}
		// A caller who takes long is not a server that is silent.
		silence.Stop()
		if whole != nil {
			part.Reset_ = part.Reset_ || whole.Reset_
			part.Changes = append(whole.Changes, part.Changes...)
		}
		if whole = part; !part.More {
			whole = nil
			w.attempts = attempts{credential: w.conn.credential, token: w.attempts.token}
			w.request.AfterRevision, w.request.FromNow = part.Revision, false
			news := !w.begun || part.Reset_ || len(part.Changes) > 0
			if w.begun = true; news && !yield(part, nil) {
				return nil
			}
		}
		silence.Reset(silenceMax)
	}
}

var errSilent = errors.New("the watch timed out: the server stopped sending heartbeats")

// broken says why a stream ended. One that was cut is unavailable, whichever code a proxy made of that.
func broken(ctx context.Context, err error, heard bool) *Error {
	failure := refusal(err)
	switch {
	case context.Cause(ctx) == errSilent:
		return local(codes.Unavailable, errSilent)
	case err == io.EOF:
		return local(codes.Unavailable, errors.New("the server closed the watch stream"))
	case heard && failure.Reason == "" && ctx.Err() == nil:
		return local(codes.Unavailable, err)
	}
	return failure
}
