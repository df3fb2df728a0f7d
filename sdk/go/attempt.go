package tidings

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	// attemptTime is how long the client waits for the response to a request before it tries again. An agent responds
	// within 7 s even without a leader.
	attemptTime = 10 * time.Second
	// attemptTimeMin applies if the deadline of a call does not leave attemptTime for each agent.
	attemptTimeMin = time.Second
	// attemptDoublingsMax limits how often the time doubles, which lets a large request pass a slow network.
	attemptDoublingsMax = 5
)

// firstAttemptTime returns the time for each agent in the first round of a call.
func firstAttemptTime(ctx context.Context, agents int) time.Duration {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline || agents == 1 {
		return attemptTime
	}
	return max(min(time.Until(deadline)/time.Duration(agents), attemptTime), attemptTimeMin)
}

// silent is the error of an attempt whose time is over.
type silent struct {
	address string
	limit   time.Duration
}

func (silent *silent) Error() string {
	return fmt.Sprintf("%s has sent nothing for %s", silent.address, silent.limit.Round(time.Millisecond))
}

// attempt is one request to one agent, with a time limit.
type attempt struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	limit   time.Duration
	turn    uint64
	address string
}

// newAttempt selects the current agent and starts the time. The caller must call end.
func (client *Client) newAttempt(ctx context.Context, limit time.Duration) *attempt {
	attempt := &attempt{limit: limit, turn: client.turn.Load()}
	attempt.address = client.address(attempt.turn)
	var used atomic.Pointer[net.Conn]
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { used.Store(&info.Conn) }}
	attempt.ctx, attempt.cancel = context.WithCancelCause(httptrace.WithClientTrace(ctx, trace))
	attempt.timer = time.AfterFunc(limit, func() {
		attempt.cancel(&silent{attempt.address, limit})
		// With HTTP/2, a cancelled request leaves its connection in the pool, and the next attempt would use it.
		if conn := used.Load(); conn != nil {
			if encrypted, ok := (*conn).(*tls.Conn); ok {
				encrypted.NetConn().Close()
			}
		}
	})
	return attempt
}

func (attempt *attempt) end() {
	attempt.timer.Stop()
	attempt.cancel(nil)
}

// reason returns the error of the time limit if that caused err, and otherwise err.
func (attempt *attempt) reason(err error) error {
	if cause, ok := context.Cause(attempt.ctx).(*silent); ok && err != nil {
		return cause
	}
	return err
}

// streamReader applies the time limit of an attempt to each read. The caller may take any time between them.
type streamReader struct {
	attempt *attempt
	body    io.Reader
}

func (reader streamReader) Read(buffer []byte) (int, error) {
	reader.attempt.timer.Reset(reader.attempt.limit)
	defer reader.attempt.timer.Stop()
	return reader.body.Read(buffer)
}
