package tidings

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
)

// pageFrames is the number of frames in one request: the server's maximum.
const pageFrames = 1000

// HistoryOptions say how to return past events. The zero value returns all, the oldest first.
type HistoryOptions struct {
	// Limit is the maximum number of events. If 0, there is none.
	Limit int
	// NewestFirst begins with the newest event instead of the oldest.
	NewestFirst bool
	// Summaries requests the Summary of each event.
	Summaries bool
}

// History is the answer to [Client.History]. It is not safe for concurrent use.
type History struct {
	client    *Client
	selection Selection
	options   HistoryOptions
	notice    string
}

// History returns the past events that match. [History.Events] requests them.
//
// Like all questions about the past, it retries until ctx is done. If it is invalid, the error is a [*Refused] with the
// server's code, or with "server_too_old" if the agent cannot answer it.
func (client *Client) History(selection Selection, options HistoryOptions) *History {
	return &History{client: client, selection: selection, options: options}
}

// Events returns the events in the order of the timeline, and requests pages as the loop proceeds. Unlike a
// subscription, the loop ends. An error is its last item.
func (history *History) Events(ctx context.Context) iter.Seq2[Recorded, error] {
	return func(yield func(Recorded, error) bool) {
		if err := history.read(ctx, func(event Recorded) bool { return yield(event, nil) }); err != nil {
			yield(Recorded{}, err)
		}
	}
}

// Notice says after a loop without events why the filter could not be evaluated, if that was the case.
func (history *History) Notice() string { return history.notice }

func (history *History) read(ctx context.Context, yield func(Recorded) bool) error {
	options := history.options
	if options.Limit < 0 {
		return fmt.Errorf("invalid limit %d: use a number of events, or 0 for all", options.Limit)
	}
	question := history.client.newQuestion("answer questions about the history", "/v1/history", history.selection.Namespace)
	question.setSelection(history.selection)
	question.setFlag("summary", options.Summaries)
	history.notice = ""
	limit, found, after, notice := cmp.Or(options.Limit, math.MaxInt), 0, uint64(0), ""
	for {
		if !options.NewestFirst {
			question.set("after", strconv.FormatUint(after, 10))
		}
		question.set("limit", strconv.Itoa(min(limit-found, pageFrames)))
		var answer struct {
			page
			Frames []Frame
		}
		if _, err := question.ask(ctx, &answer); err != nil {
			return err
		}
		if err := question.checkPage(answer.page, after); err != nil {
			return err
		}
		var events []Recorded
		for _, frame := range answer.Frames {
			if frame.Index <= question.newest {
				events = append(events, frame.Events...)
			}
		}
		if options.NewestFirst {
			slices.Reverse(events)
			question.set("before", strconv.FormatUint(answer.From, 10))
		} else {
			after = answer.To
		}
		for _, event := range events {
			if found++; !yield(event) || found == limit {
				return nil
			}
		}
		notice = cmp.Or(notice, answer.Notice)
		if !*answer.More || after >= question.newest {
			break
		}
	}
	if found == 0 {
		history.notice = notice
	}
	return nil
}
