package tidings

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// AddressDefault is the address of the agent on this machine.
const AddressDefault = "http://127.0.0.1:7480"

const (
	// heartbeat is the interval at which the agent writes to a stream without events. After two and a half intervals
	// of silence, the client connects to another agent.
	heartbeat = 10 * time.Second
	// errorBytesMax limits how much of an error response is read.
	errorBytesMax = 1 << 20
	// archiveWarningInterval is the shortest time between two warnings that the archive is unavailable.
	archiveWarningInterval = time.Minute
)

// Codes of an agent that cannot read an object of its archive: for now, or until someone repairs it.
const (
	archiveUnavailable = "archive_unavailable"
	archiveDamaged     = "archive_damaged"
)

// Client uses the HTTP API of the agents of one cluster. It uses the same agent until a request fails, and then tries the
// next. The zero value is ready to use. A Client is safe for concurrent use.
type Client struct {
	// Addresses of the agents, such as "http://s1:7480" or "https://s1:7480". If empty, the addresses in the environment variable
	// TIDINGS_ADDR, separated by commas, or AddressDefault.
	Addresses []string
	// Token authenticates the client. If empty, the token in the environment variable TIDINGS_TOKEN, or in the file
	// TIDINGS_TOKEN_FILE, which is read before each request.
	Token string
	// Namespace to publish to and to follow, unless an event or a subscription names another one. If empty, the environment
	// variable TIDINGS_NAMESPACE, or that of the agent, which is "default".
	Namespace string
	// TLSConfig is for addresses with https://. If nil, TLSConfigFromEnv provides it, again whenever one of its files
	// has changed. Do not change it after the first request.
	TLSConfig *tls.Config
	// HTTP sends the requests. If nil, the client uses TLSConfig and otherwise the settings of http.DefaultTransport. It
	// must not have a Timeout, which would end streams.
	HTTP *http.Client

	// turn selects the agent in use.
	turn atomic.Uint64
	// Whether any agent has responded, and whether a warning says that none does.
	isAgentKnown, hasWarned atomic.Bool
	// archiveWarned is the time of the last warning that the archive is unavailable.
	archiveWarned atomic.Pointer[time.Time]

	https     httpsClients
	tokenFile tokenFile
}

// Frame contains the events that are recorded under one index.
type Frame struct {
	Index  uint64
	Events []Recorded
}

// Recorded is an event on the timeline.
type Recorded struct {
	Index                       uint64
	Topic, Type, Key, Namespace string
	FilterKeys                  []string
	ID                          string `json:"Id"`
	Time                        time.Time
	Node, Source                string
	Payload                     json.RawMessage
	// Summary is nil unless it was requested.
	Summary *Summary `json:",omitempty"`
}

// Subscription selects the events to follow.
type Subscription struct {
	// Topics such as "Backup", or "Backup:orders" for one key of the topic. If empty, all topics.
	Topics []string
	// From is the position at which to start. The zero value starts with new events.
	From Place
	// Filter is an expression that the events must match, such as "Payload.size > 6" or `search("connection refused")`.
	Filter string
	// Namespace of the events. If empty, that of the client; "*" selects all namespaces.
	Namespace string
	// Severity selects events of this severity or a higher one. If empty, all.
	Severity Severity
	// Summaries requests the Summary of each event.
	Summaries bool
}

// Place is a position on the timeline.
type Place struct {
	after uint64
	isSet bool
}

// After returns the position after the frame with this index. After(0) is the beginning of the timeline.
func After(index uint64) Place { return Place{index, true} }

// Publish records events together under one index, or none of them, and waits until they are stored on disk. It returns
// the index, or 0 if an agent has stored the events but cannot reach a server yet. It retries until ctx is done, unless
// the configuration of the client is wrong. If the events are invalid, the error is a [*Refused].
func (client *Client) Publish(ctx context.Context, events ...Event) (index uint64, err error) {
	named := make([]Event, len(events))
	for at, event := range events {
		event.setDefaults()
		if event.Namespace == "" {
			event.Namespace = client.namespace()
		}
		named[at] = event
	}
	body, err := json.Marshal(map[string]any{"Events": named})
	if err != nil {
		return 0, err
	}
	err = client.call(ctx, 0, func(attempt *attempt) (err error) {
		index, err = client.publish(attempt, body)
		return err
	})
	return index, err
}

// call repeats a request until an agent executes or rejects it. workTime is how long the agent may work on it.
func (client *Client) call(ctx context.Context, workTime time.Duration, try func(*attempt) error) error {
	agents, failures, timeouts := client.agents(), 0, 0
	began, limit := time.Now(), firstAttemptTime(ctx, agents)
	return retry(ctx, agents, func() (bool, error) {
		attempt := client.newAttempt(ctx, workTime+limit<<min(timeouts/agents, attemptDoublingsMax))
		defer attempt.end()
		err := try(attempt)
		if err == nil || errors.As(err, new(*Refused)) {
			return true, err
		}
		err = attempt.reason(err)
		client.leave(attempt)
		client.report(began, err)
		if errors.As(err, new(*silent)) {
			timeouts++
		}
		if errors.As(err, new(*misconfigured)) {
			failures++
		}
		return failures >= agents, err
	})
}

// publish sends events once.
func (client *Client) publish(attempt *attempt, body []byte) (uint64, error) {
	response, err := client.send(attempt, http.MethodPost, "/v1/events", body)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return 0, errorOf(response)
	}
	var answer struct{ Index uint64 }
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer.Index, err
}

// Subscribe follows the timeline until ctx is done or the loop ends. It reconnects after a lost connection, without
// missing or repeating an event. To continue after a restart of the program, store the Index of the last processed frame
// and pass it to [After]. The last error is [ErrGone], a [*Refused] or the error of ctx. A subscription that cannot
// begin because of its configuration, such as an unknown CA certificate, ends with the reason.
func (client *Client) Subscribe(ctx context.Context, subscription Subscription) iter.Seq2[Frame, error] {
	if subscription.Namespace == "" {
		subscription.Namespace = client.namespace()
	}
	return func(yield func(Frame, error) bool) {
		place, timeline, delays := subscription.From, "", newDelays(client.agents())
		isStopped, failures := false, 0
		began := time.Now()
		onFrame := func(frame Frame) bool {
			isStopped = !yield(frame, nil)
			return !isStopped
		}
		for {
			before := place
			attempt := client.newAttempt(ctx, heartbeat*5/2)
			err := attempt.reason(client.follow(attempt, subscription, &place, &timeline, onFrame))
			var refused *Refused
			if errors.As(err, new(*misconfigured)) {
				failures++
			}
			switch {
			case isStopped:
				return
			case ctx.Err() != nil:
				yield(Frame{}, ctx.Err())
				return
			case errors.Is(err, ErrGone) || errors.As(err, &refused):
				yield(Frame{}, err)
				return
			case timeline == "" && failures >= client.agents():
				yield(Frame{}, err)
				return
			case place != before:
				delays = newDelays(client.agents())
			}
			client.leave(attempt)
			client.report(began, err)
			select {
			case <-ctx.Done():
			case <-time.After(delays.next(err)):
			}
		}
	}
}

// follow reads one stream until it ends, and advances place.
func (client *Client) follow(attempt *attempt, subscription Subscription, place *Place, timeline *string, onFrame func(Frame) bool) error {
	defer attempt.end()
	query := subscription.query(*place)
	response, err := client.send(attempt, http.MethodGet, "/v1/event/stream?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch status := response.StatusCode; {
	case status == http.StatusConflict || status == http.StatusGone:
		return fmt.Errorf("%w: %s", ErrGone, errorOf(response))
	case status != http.StatusOK:
		return errorOf(response)
	}
	// An agent confirms these parameters in headers. One of an earlier version ignores them.
	for _, name := range []string{"severity", "summary"} {
		if query.Has(name) && response.Header.Get("X-Tidings-"+name) == "" {
			return tooOld("apply " + name + " to a stream")
		}
	}
	found := response.Header.Get("X-Tidings-Timeline")
	if *timeline != "" && found != "" && found != *timeline {
		return fmt.Errorf("%w: the agent has timeline %s, not %s", ErrGone, found, *timeline)
	}
	*timeline = found
	lines := bufio.NewReader(streamReader{attempt, response.Body})
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return err
		}
		var frame struct {
			Index  *uint64
			Events []Recorded
			Error  *Refused
		}
		if err := json.Unmarshal(line, &frame); err != nil {
			return err
		}
		// The last line of an agent that cannot read its archive.
		if frame.Error != nil {
			if frame.Error.Code == archiveDamaged {
				return frame.Error
			}
			return &busy{frame.Error.Code, "the agent ended the stream: " + frame.Error.Message, 0}
		}
		// The heartbeat {} has no index.
		if frame.Index == nil || place.isSet && *frame.Index <= place.after {
			continue
		}
		// A heartbeat has no events. Its index is how far the agent has searched the timeline.
		if len(frame.Events) > 0 && !onFrame(Frame{*frame.Index, frame.Events}) {
			return nil
		}
		*place = After(*frame.Index)
	}
}

func (subscription *Subscription) query(place Place) url.Values {
	query := url.Values{"progress": {"true"}, "heartbeat": {heartbeat.String()}}
	for _, topic := range subscription.Topics {
		query.Add("topic", topic)
	}
	if subscription.Filter != "" {
		query.Set("filter", subscription.Filter)
	}
	if subscription.Namespace != "" {
		query.Set("namespace", subscription.Namespace)
	}
	if subscription.Severity != "" && subscription.Severity != SeverityInfo {
		query.Set("severity", string(subscription.Severity))
	}
	if subscription.Summaries {
		query.Set("summary", "true")
	}
	switch {
	case !place.isSet:
		query.Set("from", "now")
	case place.after == 0:
		query.Set("from", "beginning")
	default:
		query.Set("index", strconv.FormatUint(place.after+1, 10))
		query.Set("strict", "true")
	}
	return query
}

// namespace returns the namespace for calls that name none.
func (client *Client) namespace() string {
	if client.Namespace != "" {
		return client.Namespace
	}
	return os.Getenv("TIDINGS_NAMESPACE")
}

// addresses returns the addresses of the agents.
func (client *Client) addresses() []string {
	if len(client.Addresses) > 0 {
		return client.Addresses
	}
	if text := os.Getenv("TIDINGS_ADDR"); text != "" {
		return strings.Split(text, ",")
	}
	return []string{AddressDefault}
}

// agents returns the number of agents.
func (client *Client) agents() int { return len(client.addresses()) }

// address returns the address of the agent for a turn.
func (client *Client) address(turn uint64) string {
	addresses := client.addresses()
	address := strings.TrimRight(strings.TrimSpace(addresses[turn%uint64(len(addresses))]), "/")
	if !strings.Contains(address, "://") {
		return "http://" + address
	}
	return address
}

// leave selects the next agent after a failed attempt, unless another one has done so already.
func (client *Client) leave(attempt *attempt) {
	client.turn.CompareAndSwap(attempt.turn, attempt.turn+1)
}

// send sends the request of an attempt.
func (client *Client) send(attempt *attempt, method, path string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(attempt.ctx, method, attempt.address+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	token, err := client.token()
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	sender := client.HTTP
	if sender == nil && request.URL.Scheme == "https" {
		if sender, err = client.https.get(client.TLSConfig); err != nil {
			return nil, err
		}
	}
	if sender == nil {
		sender = http.DefaultClient
	}
	response, err := sender.Do(request)
	if err == nil {
		client.isAgentKnown.Store(true)
	} else if errors.As(attempt.reason(err), new(*silent)) {
		// The other connections to that agent are probably dead too.
		sender.CloseIdleConnections()
	}
	return response, explain(err)
}

// report warns once if no agent has responded for a moment, because a call can retry for very long. It also warns,
// at intervals, while the archive is unavailable.
func (client *Client) report(began time.Time, err error) {
	var busy *busy
	if errors.As(err, &busy) && busy.code == archiveUnavailable {
		last, now := client.archiveWarned.Load(), time.Now()
		if (last == nil || now.Sub(*last) >= archiveWarningInterval) && client.archiveWarned.CompareAndSwap(last, &now) {
			slog.Warn("the archive is unavailable; still trying", "error", err)
		}
	}
	if !client.isAgentKnown.Load() && time.Since(began) > warningDelay && client.hasWarned.CompareAndSwap(false, true) {
		slog.Warn("no agent responds; still trying. TIDINGS_ADDR selects another one", "error", err)
	}
}

// errorOf parses an error response, which is JSON or plain text. The error is a [*Refused], or a [*busy] if the same
// request may succeed later.
func errorOf(response *http.Response) error {
	body, err := io.ReadAll(io.LimitReader(response.Body, errorBytesMax))
	if err != nil {
		return err
	}
	var answer struct{ Error *Refused }
	refused := &Refused{strconv.Itoa(response.StatusCode), strings.TrimSpace(string(body))}
	if json.Unmarshal(body, &answer) == nil && answer.Error != nil {
		refused = answer.Error
	}
	if isTransient(response.StatusCode) && refused.Code != archiveDamaged {
		return &busy{refused.Code, refused.Message, retryAfter(response.Header)}
	}
	return refused
}

// isTransient reports whether the same request may succeed later.
func isTransient(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	}
	return status >= 500
}

// retryAfter returns the delay that a response asks for, as a number of seconds or as a date.
func retryAfter(header http.Header) time.Duration {
	text := strings.TrimSpace(header.Get("Retry-After"))
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return min(time.Duration(seconds)*time.Second, retryAfterMax)
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	// The clocks of the two machines may differ, so the date counts from that of the response.
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(until.Sub(now), retryAfterMax)
}
