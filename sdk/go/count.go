package tidings

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// How long the server counts before it returns a part: without and with reports of progress.
	partTime             = 10 * time.Second
	partTimeWithProgress = time.Second
	// cellsMax limits the groups and steps that the client keeps in memory.
	cellsMax = 2_000_000
)

// CountOptions say how to group events. The zero value counts them all together.
type CountOptions struct {
	// By has the fields to group by, such as "type", "node" and "Payload.Allocation.JobID".
	By []string
	// Step also counts in steps of this length, in whole seconds. One of them begins at local midnight.
	Step time.Duration
	// Top is the maximum number of groups. If 0, there is none.
	Top int
	// OnProgress is called about once a second with the part that is done, from 0 to 1. It may be nil.
	OnProgress func(done float64)
}

// Count is the exact number of events.
type Count struct {
	Total uint64
	// Groups are sorted, the largest first.
	Groups []Group
	// Other is the number of events in the groups beyond Top.
	Other uint64
	// Notice says why the filter could not be evaluated, if that was the case and nothing matched.
	Notice string
}

// Group has the events with the same values.
type Group struct {
	// Values has one for each field of By: a string, a [json.Number], a bool, or nil if the events do not have the field.
	Values []any
	Count  uint64
	// Steps are those that have events, the oldest first.
	Steps []Step
}

// Step is the number of events in the step that begins at Time.
type Step struct {
	Time  time.Time
	Count uint64
}

// Count counts exactly the events that [Client.History] returns. A long count takes several requests.
func (client *Client) Count(ctx context.Context, selection Selection, options CountOptions) (Count, error) {
	question := client.newQuestion("count events", "/v1/history/count", selection.Namespace)
	question.setSelection(selection)
	question.query["by"] = options.By
	if options.Step != 0 {
		question.set("step", strconv.FormatFloat(options.Step.Seconds(), 'f', -1, 64)+"s")
		year, month, day := time.Now().Date()
		question.set("origin", string(AtTime(time.Date(year, month, day, 0, 0, 0, 0, time.Local))))
	}
	if options.Top != 0 {
		question.set("top", strconv.Itoa(options.Top))
	}
	if question.workTime = partTime; options.OnProgress != nil {
		question.workTime = partTimeWithProgress
	}
	sums := sums{groups: map[string]*groupSum{}}
	var first, after uint64
	for {
		var part countPart
		if _, err := question.ask(ctx, &part); err != nil {
			return Count{}, err
		}
		if err := question.checkPage(part.page, after); err != nil {
			return Count{}, err
		}
		if err := sums.add(part); err != nil {
			return Count{}, err
		}
		if !*part.More || part.To >= question.newest {
			return sums.result(options.Top)
		}
		first, after = cmp.Or(first, part.From), part.To
		if options.OnProgress != nil {
			options.OnProgress(float64(after+1-first) / float64(question.newest+1-first))
		}
		question.set("after", strconv.FormatUint(after, 10))
		question.set("before", strconv.FormatUint(question.newest+1, 10))
		question.query.Del("top")
	}
}

type countPart struct {
	page
	Total  uint64
	Groups []struct {
		Values json.RawMessage
		Count  uint64
		Steps  []Step
	}
}

// sums adds up the parts of a count.
type sums struct {
	// groups by the JSON of their values.
	groups map[string]*groupSum
	cells  int
	total  uint64
	notice string
}

type groupSum struct {
	count uint64
	steps map[time.Time]uint64
}

func (sums *sums) add(part countPart) error {
	sums.total += part.Total
	sums.notice = cmp.Or(sums.notice, part.Notice)
	for _, group := range part.Groups {
		sum := sums.groups[string(group.Values)]
		if sum == nil {
			sum = &groupSum{steps: map[time.Time]uint64{}}
			sums.groups[string(group.Values)] = sum
			sums.cells++
		}
		sum.count += group.Count
		sums.cells -= len(sum.steps)
		for _, step := range group.Steps {
			sum.steps[step.Time.UTC()] += step.Count
		}
		sums.cells += len(sum.steps)
	}
	if sums.cells > cellsMax {
		remedy := "use fewer fields, a longer step or a shorter range"
		return &Refused{"too_many_groups", fmt.Sprintf("the count has more than %d groups and steps: %s", cellsMax, remedy)}
	}
	return nil
}

func (sums *sums) result(top int) (Count, error) {
	keys := slices.SortedFunc(maps.Keys(sums.groups), func(one, other string) int {
		// Without the bracket, 1 comes before 10.
		byValues := strings.Compare(strings.TrimSuffix(one, "]"), strings.TrimSuffix(other, "]"))
		return cmp.Or(cmp.Compare(sums.groups[other].count, sums.groups[one].count), byValues)
	})
	if top > 0 {
		keys = keys[:min(top, len(keys))]
	}
	count := Count{Total: sums.total, Other: sums.total}
	if sums.total == 0 {
		count.Notice = sums.notice
	}
	for _, key := range keys {
		sum := sums.groups[key]
		group := Group{Count: sum.count}
		values := json.NewDecoder(strings.NewReader(key))
		values.UseNumber()
		if err := values.Decode(&group.Values); err != nil {
			return Count{}, fmt.Errorf("invalid values of a group: %w", err)
		}
		for _, when := range slices.SortedFunc(maps.Keys(sum.steps), time.Time.Compare) {
			group.Steps = append(group.Steps, Step{when, sum.steps[when]})
		}
		count.Groups = append(count.Groups, group)
		count.Other -= sum.count
	}
	return count, nil
}
