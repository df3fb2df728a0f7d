package tidings

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// entriesPerPage is how many entries a list requests at once by default.
const entriesPerPage = 1000

// Entry is an entry of the state. Topic, namespace and key identify it.
type Entry struct {
	Topic, Namespace, Key    string
	CreateIndex, ModifyIndex uint64
	// Time of its last change.
	Time    time.Time
	Payload json.RawMessage
	// Summary is nil unless it was requested.
	Summary *Summary `json:",omitempty"`
}

// GetOptions say how to read an entry. The zero value reads the current state of the client's namespace.
type GetOptions struct {
	// At reads the state at this index or time. If the history does not reach back that far, the error is a [*Refused]
	// with the code "history_too_short".
	At Moment
	// Namespace of the entry. If empty, that of the client.
	Namespace string
	// Summaries requests the Summary of the entry.
	Summaries bool
}

// ListOptions select the entries of a list. The zero value selects the current ones of the client's namespace.
type ListOptions struct {
	// At reads the state at this index or time, as in [GetOptions].
	At Moment
	// Namespace of the entries. If empty, that of the client; "*" selects all namespaces.
	Namespace string
	// Summaries requests the Summary of each entry.
	Summaries bool
	// Prefix selects the keys that begin with it.
	Prefix string
	// Filter is an expression that the entries must match, such as "Payload.port > 80".
	Filter string
	// PerPage is how many entries the client requests at once. If 0, it is 1,000.
	PerPage int
	// OnUnknown is called with the number of entries of a page whose version at At has left the history. The list then
	// continues without them. If nil, the list ends with a [*Refused] instead.
	OnUnknown func(entries int)
}

// StateGet returns an entry of the state, or nil if it does not exist.
func (client *Client) StateGet(ctx context.Context, topic, key string, options GetOptions) (*Entry, error) {
	question, err := client.stateQuestion(ctx, options, topic, key)
	if err != nil {
		return nil, err
	}
	var entry Entry
	header, err := question.ask(ctx, &entry)
	if hasCode(err, "no_entry") {
		return nil, options.checkApplied(header)
	}
	if err = cmp.Or(err, options.checkApplied(header, entry)); err != nil {
		return nil, err
	}
	return &entry, nil
}

// StateList returns the entries of a topic, sorted by namespace and key. An error is the last item. Without At, an entry
// that changes between two requests may be missing or appear twice.
func (client *Client) StateList(ctx context.Context, topic string, options ListOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if err := client.list(ctx, topic, options, func(entry Entry) bool { return yield(entry, nil) }); err != nil {
			yield(Entry{}, err)
		}
	}
}

func (client *Client) list(ctx context.Context, topic string, options ListOptions, yield func(Entry) bool) error {
	read := GetOptions{options.At, options.Namespace, options.Summaries}
	question, err := client.stateQuestion(ctx, read, topic)
	if err != nil {
		return err
	}
	question.set("prefix", options.Prefix)
	question.set("filter", options.Filter)
	question.set("per_page", strconv.Itoa(cmp.Or(options.PerPage, entriesPerPage)))
	question.setFlag("partial", options.At != "" && options.OnUnknown != nil)
	for {
		var entries []Entry
		header, err := question.ask(ctx, &entries)
		if err = cmp.Or(err, read.checkApplied(header, entries...)); err != nil {
			return err
		}
		if unknown, _ := strconv.Atoi(header.Get("X-Tidings-Unknown")); unknown > 0 && options.OnUnknown != nil {
			options.OnUnknown(unknown)
		}
		for _, entry := range entries {
			if !yield(entry) {
				return nil
			}
		}
		token := header.Get("X-Nomad-NextToken")
		if token == "" {
			return nil
		}
		question.set("next_token", token)
		// By its index, all pages have the same state.
		question.set("at", header.Get("X-Tidings-At"))
	}
}

// stateQuestion returns the question for a topic, or for a topic and a key.
func (client *Client) stateQuestion(ctx context.Context, options GetOptions, names ...string) (*question, error) {
	if slices.Contains(names, "") {
		return nil, errors.New("the topic and the key of an entry cannot be empty")
	}
	path := "/v1/state"
	for _, name := range names {
		path += "/" + url.PathEscape(name)
	}
	question := client.newQuestion("read the state", path, options.Namespace)
	question.setFlag("summary", options.Summaries)
	setMoments(question.query, map[string]Moment{"at": options.At})
	if options.At != "" {
		question.workTime = client.workTime(ctx)
	}
	return question, nil
}

// checkApplied returns an error if an agent of an earlier version has ignored the options.
func (options GetOptions) checkApplied(header http.Header, entries ...Entry) error {
	switch {
	case options.At != "" && header.Get("X-Tidings-At") == "":
		return tooOld("read the state of the past")
	case options.Summaries && len(entries) > 0 && entries[0].Summary == nil:
		return tooOld("summarize entries")
	}
	return nil
}
