package tidings

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"
)

// How long a server may work on a diff or on the state of the past: if ctx has no deadline, and at most.
const (
	workTimeDefault = 30 * time.Second
	workTimeMax     = 5 * time.Minute
)

// Selection selects past events. The zero value selects all events of the client's namespace.
type Selection struct {
	// Topics such as "Job", or "Job:web" for one key of the topic. If empty, all topics.
	Topics []string
	// Since selects events at or after a time, and Until events before a time.
	Since, Until Moment
	// Search has words that the events must have, such as "word:OOM -sample".
	Search string
	// Filter is an expression that the events must match, such as "Payload.size > 6".
	Filter string
	// Severity selects events of this severity or a higher one. If empty, all.
	Severity Severity
	// Namespace of the events. If empty, that of the client; "*" selects all namespaces.
	Namespace string
}

// question sends the requests of one question, and checks that all responses are about the same history.
type question struct {
	client *Client
	// action is what an agent of an earlier version cannot do.
	action string
	path   string
	query  url.Values
	// workTime is how long the server may work on each request. If 0, it responds at once.
	workTime time.Duration
	timeline string
	// newest is the newest frame at the time of the first page. The answer ends there, even if more events arrive.
	newest  uint64
	hasPage bool
}

// page has what a page of the history and a part of a count have in common.
type page struct {
	Oldest, Newest, From, To uint64
	More                     *bool
	Notice                   string
}

func (client *Client) newQuestion(action, path, namespace string) *question {
	question := &question{client: client, action: action, path: path, query: url.Values{}}
	question.set("namespace", cmp.Or(namespace, client.namespace()))
	return question
}

// set adds a parameter, unless it is empty.
func (question *question) set(name, value string) {
	if value != "" {
		question.query.Set(name, value)
	}
}

func (question *question) setFlag(name string, isSet bool) {
	if isSet {
		question.query.Set(name, "true")
	}
}

func (question *question) setSelection(selection Selection) {
	question.query["topic"] = slices.Clone(selection.Topics)
	question.set("search", selection.Search)
	question.set("filter", selection.Filter)
	question.set("severity", string(selection.Severity))
	setMoments(question.query, map[string]Moment{"since": selection.Since, "until": selection.Until})
}

// workTime returns how long a server may work on a request that it cannot answer in parts.
func (client *Client) workTime(ctx context.Context) time.Duration {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		return workTimeDefault
	}
	return max(min(time.Until(deadline)/time.Duration(client.agents()), workTimeMax), attemptTimeMin)
}

// ask sends one request, and decodes its response into answer. It also returns the header of a [*Refused].
func (question *question) ask(ctx context.Context, answer any) (header http.Header, err error) {
	query := maps.Clone(question.query)
	if question.workTime > 0 {
		query.Set("timeout", fmt.Sprintf("%dms", question.workTime.Milliseconds()))
	}
	var body []byte
	err = question.client.call(ctx, question.workTime, func(attempt *attempt) error {
		response, err := question.client.send(attempt, http.MethodGet, question.path+"?"+query.Encode(), nil)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if header = response.Header; response.StatusCode != http.StatusOK {
			return errorOf(response)
		}
		body, err = io.ReadAll(response.Body)
		return err
	})
	if hasCode(err, "no_such_path") {
		return header, tooOld(question.action)
	}
	if err != nil {
		return header, err
	}
	found := header.Get("X-Tidings-Timeline")
	if question.timeline != "" && found != "" && found != question.timeline {
		return header, fmt.Errorf("%w: the agent has timeline %s, not %s", ErrGone, found, question.timeline)
	}
	question.timeline = cmp.Or(found, question.timeline)
	if err := json.Unmarshal(body, answer); err != nil {
		return header, fmt.Errorf("invalid response to %s: %w", question.path, err)
	}
	return header, nil
}

// checkPage checks that a page continues the previous ones. after is the end of the previous page, or 0.
func (question *question) checkPage(page page, after uint64) error {
	if !question.hasPage {
		question.newest, question.hasPage = page.Newest, true
	}
	switch {
	case page.More == nil:
		return tooOld(question.action)
	case page.Newest < question.newest:
		return fmt.Errorf("the agent does not have the frame %d yet: ask again", question.newest)
	case after > 0 && page.Oldest > after+1:
		return fmt.Errorf("%w: the frames from %d to %d have expired meanwhile", ErrGone, after+1, page.Oldest-1)
	}
	return nil
}

func hasCode(err error, code string) bool {
	var refused *Refused
	return errors.As(err, &refused) && refused.Code == code
}
