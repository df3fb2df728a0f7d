package tidings

import (
	"context"
	"encoding/json"
	"time"
)

// DiffOptions select two versions of an object. The zero value selects the last two that differ.
type DiffOptions struct {
	// From and To select the earlier and the later version: those at these indexes or times.
	From, To Moment
	// All includes the fields that change by themselves, such as indexes, timestamps and status.
	All bool
	// Namespace of the object. If empty, that of the client.
	Namespace string
}

// Diff has the differences between two versions of an object.
type Diff struct {
	Topic, Namespace, Key string
	// From is nil if the object has no earlier version.
	From    *Version
	To      Version
	Changes []Change
	// Hidden is the number of further changes, in fields that change by themselves.
	Hidden int
	// Omitted is the number of changes beyond the limit of the server.
	Omitted int
}

// Version is the event that has a version of an object.
type Version struct {
	Index uint64
	Time  time.Time
	Type  string
	// Deleted says whether the event deleted the object.
	Deleted bool
}

// Change is a field that differs.
type Change struct {
	// Path is such as "Job.TaskGroups[app].Count".
	Path string
	// Change is "added", "removed" or "changed".
	Change string
	// Old is nil for a field that was added, and New for one that was removed.
	Old, New json.RawMessage
}

// Diff compares two versions of an object. The server may work until the deadline of ctx, or else for 30 seconds.
func (client *Client) Diff(ctx context.Context, topic, key string, options DiffOptions) (Diff, error) {
	question := client.newQuestion("compare versions", "/v1/history/diff", options.Namespace)
	question.workTime = client.workTime(ctx)
	question.set("topic", topic+":"+key)
	question.setFlag("all", options.All)
	setMoments(question.query, map[string]Moment{"from": options.From, "to": options.To})
	var diff Diff
	_, err := question.ask(ctx, &diff)
	return diff, err
}
