// Package tidings publishes events to the timeline of a tidings cluster, follows the timeline, and asks about its past.
//
// [Emit] and [GfEvent] use the socket of the agent on this machine. A [Client] publishes, subscribes and asks through
// the HTTP API of any agent.
package tidings

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Event is an event to publish. Topic and Type are required.
type Event struct {
	// Topic is what the event is about, such as "Backup".
	Topic string
	// Type is what happened, such as "Done".
	Type string
	// Key is the object it happened to, such as "orders".
	Key string `json:",omitempty"`
	// Namespace of the event. If empty, that of the [Client], or "default".
	Namespace string `json:",omitempty"`
	// FilterKeys are further keys by which subscribers can select the event.
	FilterKeys []string `json:",omitempty"`
	// Payload is any value that is serialized as a JSON object.
	Payload any `json:",omitempty"`
	// ID identifies the event if it is sent again. If empty, a random one is used.
	ID string `json:"Id,omitempty"`
	// Time is when it happened. If zero, the current time is used.
	Time time.Time
}

// Refused is the error for an event, a subscription or a question that the agent rejects, or that needs a missing or
// damaged object of the archive. A retry would fail again.
type Refused struct {
	// Code identifies the kind of error, and does not change between versions.
	Code string
	// Message says what is invalid, and how to correct it.
	Message string
}

func (refused *Refused) Error() string { return refused.Message }

// tooOld is the error for an agent that would give a wrong answer, because it ignores parameters that it does not know.
func tooOld(action string) *Refused {
	return &Refused{"server_too_old", "the agent is too old to " + action + ": upgrade the servers and relays"}
}

// ErrGone means that a subscription or a question cannot continue at its position, because the next events have expired
// or the agent has another timeline. Start again.
var ErrGone = errors.New("the timeline does not contain this position")

// First and longest delay before a retry, and the longest one that an agent can ask for.
const (
	retryDelay    = 20 * time.Millisecond
	retryDelayMax = 2 * time.Second
	retryAfterMax = time.Hour
)

// busy is the error of a request that may succeed later.
type busy struct {
	code, message string
	// retryAfter is the delay that the agent asks for, or 0.
	retryAfter time.Duration
}

func (busy *busy) Error() string { return busy.message }

// delays are the delays between attempts.
type delays struct {
	agents, attempts int
	delay, requested time.Duration
}

func newDelays(agents int) *delays { return &delays{agents: agents, delay: retryDelay} }

// next returns the delay after an attempt that failed with err. Other agents are tried before the client waits as long
// as requested.
func (delays *delays) next(err error) time.Duration {
	delay := delays.delay
	delays.delay = min(2*delay, retryDelayMax)
	delays.attempts++
	var busy *busy
	if errors.As(err, &busy) {
		delays.requested = max(delays.requested, busy.retryAfter)
	}
	if delays.attempts%delays.agents == 0 {
		delay, delays.requested = max(delay, delays.requested), 0
	}
	return delay
}

// retry calls try until it reports that it is done, or until ctx is done.
func retry(ctx context.Context, agents int, try func() (done bool, err error)) error {
	var last error
	for delays := newDelays(agents); ; {
		done, err := try()
		if done {
			return err
		}
		// At the end of ctx, an attempt fails because it was cancelled. The error before that is more useful.
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; last attempt: %w", ctx.Err(), last)
		case <-time.After(delays.next(err)):
		}
	}
}
