package tidings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const agentToken = "the-token-of-all-agents"

func TestMain(m *testing.M) {
	// Five and a half hours ahead of UTC.
	os.Setenv("TZ", "Asia/Kolkata")
	m.Run()
}

func utc(hour, minute int) time.Time { return time.Date(2020, 6, 1, hour, minute, 0, 0, time.UTC) }

type fields = map[string]any

var lastBackupID atomic.Int64

// backup returns an event with a number as its ID. A random ID could contain a word that a test searches for.
func backup(key, kind string, when time.Time, payload fields) Event {
	id := strconv.FormatInt(lastBackupID.Add(1), 10)
	return Event{ID: id, Topic: "Backup", Type: kind, Key: key, Time: when, Payload: payload}
}

func must[Value any](value Value, err error) Value {
	if err != nil {
		panic(err)
	}
	return value
}

func collect[Item any](items iter.Seq2[Item, error]) (all []Item, _ error) {
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}

func errorOnly[Value any](_ Value, err error) error { return err }

func equal(t *testing.T, found, wanted any) {
	t.Helper()
	if !reflect.DeepEqual(found, wanted) {
		t.Errorf("%+v instead of %+v", found, wanted)
	}
}

func refusedWith(t *testing.T, code string, err error) {
	t.Helper()
	if !hasCode(err, code) {
		t.Errorf("%#v instead of the code %s", err, code)
	}
}

// team has a server and a relay, and for each a client with a token for the namespace "team".
type team struct {
	ctx     context.Context
	server  string
	clients []*Client
}

func startTeam(t *testing.T) *team {
	write := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		must(0, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	config := fmt.Sprintf("[http]\ntoken_file = %q\n", write("token", agentToken))
	team := &team{ctx: contextWithTimeout(t, 5*timeout), server: start(t, "--config", write("server.toml", config)).address()}
	other := &Client{Addresses: []string{team.server}, Token: agentToken, Namespace: "other"}
	must(other.Publish(team.ctx, backup("x", "Failed", utc(11, 40), fields{"Severity": "error"})))
	relay := start(t, "--config", write("relay.toml", fmt.Sprintf("%s[relay]\nservers = [%q]\n", config, team.server)))
	team.manage("PUT", "/v1/policies/team", `{"Rules":[{"Namespace":"team","Permissions":["read","publish"]}]}`)
	secret := team.manage("POST", "/v1/tokens", `{"Policies":["team"]}`).Secret
	for _, address := range []string{team.server, relay.address()} {
		team.clients = append(team.clients, &Client{Addresses: []string{address}, Token: secret, Namespace: "team"})
	}
	return team
}

// manage sends a request with the agents' token.
func (team *team) manage(method, path, body string) (answer struct {
	Index  uint64
	Secret string
}) {
	request := must(http.NewRequestWithContext(team.ctx, method, "http://"+team.server+path, strings.NewReader(body)))
	request.Header = http.Header{"Authorization": {"Bearer " + agentToken}, "Content-Type": {"application/json"}}
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		panic(errorOf(response))
	}
	must(0, json.NewDecoder(response.Body).Decode(&answer))
	return answer
}

func TestTeamAsksAtAServerAndThroughARelay(t *testing.T) {
	team := startTeam(t)
	ctx, direct := team.ctx, team.clients[0]
	must(direct.Publish(ctx, backup("a", "Done", utc(10, 0), fields{"size": 7}),
		backup("b", "Failed", utc(11, 30), fields{"Severity": "error", "why": "OOM"})))
	must(direct.Publish(ctx, backup("c", "Done", utc(11, 45), fields{"Severity": "warning", "why": "chatroom"})))
	// Published late.
	must(direct.Publish(ctx, backup("d", "Done", utc(10, 15), fields{"size": 9})))
	must(direct.Publish(ctx, backup("e", "Done", time.Now(), fields{"copies": "7"})))
	for at, name := range []string{"server", "relay"} {
		t.Run(name, func(t *testing.T) {
			checkHistory(t, ctx, team.clients[at])
			checkCounts(t, ctx, team.clients[at])
			subscription := Subscription{Topics: backups, From: After(0), Severity: SeverityError, Summaries: true}
			for frame, err := range team.clients[at].Subscribe(ctx, subscription) {
				event := must(frame, err).Events[0]
				equal(t, []any{len(frame.Events), event.Key, event.Summary.Severity}, []any{1, "b", SeverityError})
				break
			}
		})
	}
	t.Run("versions", team.checkVersions)
	t.Run("long answers", team.checkLongAnswers)
}

var backups = []string{"Backup"}

func checkHistory(t *testing.T, ctx context.Context, client *Client) {
	for _, example := range []struct {
		selection Selection
		options   HistoryOptions
		keys      string
	}{
		{Selection{Namespace: "*"}, HistoryOptions{}, "abcde"},
		{Selection{}, HistoryOptions{NewestFirst: true}, "edcba"},
		{Selection{}, HistoryOptions{Limit: 1}, "a"},
		{Selection{}, HistoryOptions{Limit: 4, NewestFirst: true}, "edcb"},
		{Selection{Since: AtTime(utc(10, 15)), Until: AtTime(utc(11, 45))}, HistoryOptions{}, "bd"},
		{Selection{Since: "2020-06-01 15:45", Until: "17:15"}, HistoryOptions{}, "bd"},
		{Selection{Since: "2h"}, HistoryOptions{}, "e"},
		{Selection{Severity: SeverityWarning}, HistoryOptions{}, "bc"},
		{Selection{Search: "OOM"}, HistoryOptions{}, "bc"},
		{Selection{Search: "word:OOM"}, HistoryOptions{}, "b"},
		{Selection{Filter: "Payload.size > 7"}, HistoryOptions{}, "d"},
	} {
		example.selection.Topics = backups
		history, keys := client.History(example.selection, example.options), ""
		for event, err := range history.Events(ctx) {
			keys += must(event, err).Key
		}
		if keys != example.keys || history.Notice() != "" {
			t.Errorf("%+v: %q, notice %q", example, keys, history.Notice())
		}
	}
	events := must(collect(client.History(Selection{Topics: []string{"Backup:b"}}, HistoryOptions{Summaries: true}).Events(ctx)))
	equal(t, []any{events[0].Summary.Severity, events[0].Summary.Subject}, []any{SeverityError, "b"})
	for code, selection := range map[string]Selection{"time_invalid": {Since: "soon"}, "permission_denied": {Namespace: "other"}} {
		refusedWith(t, code, errorOnly(collect(client.History(selection, HistoryOptions{}).Events(ctx))))
	}

	mistaken := Selection{Topics: backups, Filter: "Payload.copies > 6"}
	history := client.History(mistaken, HistoryOptions{})
	if events := must(collect(history.Events(ctx))); len(events) > 0 || !strings.Contains(history.Notice(), "copies") {
		t.Errorf("%v, notice %q", events, history.Notice())
	}
	equal(t, must(client.Count(ctx, mistaken, CountOptions{})), Count{Notice: history.Notice()})
}

func checkCounts(t *testing.T, ctx context.Context, client *Client) {
	equal(t, must(client.Count(ctx, Selection{Topics: backups, Namespace: "*"}, CountOptions{})).Total, uint64(5))
	hourly := CountOptions{By: []string{"type"}, Step: time.Hour, Top: 1}
	done := Group{[]any{"Done"}, 3, []Step{{utc(9, 30), 2}, {utc(11, 30), 1}}}
	equal(t, must(client.Count(ctx, Selection{Topics: backups, Until: "2h"}, hourly)), Count{4, []Group{done}, 1, ""})
	byFields := CountOptions{By: []string{"severity", "Payload.size"}}
	count := must(client.Count(ctx, Selection{Topics: backups, Severity: SeverityError}, byFields))
	equal(t, count.Groups, []Group{{[]any{"error", nil}, 1, nil}})
}

func (team *team) checkVersions(t *testing.T) {
	ctx := team.ctx
	team.manage("PUT", "/v1/state/Service/db?namespace=team", `{"port":5432}`)
	first := team.manage("PUT", "/v1/state/Service/web/1?namespace=team", `{"port":80}`).Index
	between := AtTime(time.Now())
	time.Sleep(10 * time.Millisecond)
	second := team.manage("PUT", "/v1/state/Service/web/1?namespace=team", `{"port":81}`).Index
	team.manage("DELETE", "/v1/state/Service/db?namespace=team", "")
	for _, client := range team.clients {
		diff := must(client.Diff(ctx, "Service", "web/1", DiffOptions{}))
		equal(t, []uint64{diff.From.Index, diff.To.Index}, []uint64{first, second})
		equal(t, diff.Changes, []Change{{"port", "changed", []byte("80"), []byte("81")}})
		equal(t, must(client.Diff(ctx, "Service", "web/1", DiffOptions{From: between, To: AtIndex(second)})), diff)
		refusedWith(t, "no_object", errorOnly(client.Diff(ctx, "Service", "none", DiffOptions{})))

		for at, index := range map[Moment]uint64{AtIndex(first): first, between: first, AtIndex(second): second, "": second} {
			equal(t, must(client.StateGet(ctx, "Service", "web/1", GetOptions{At: at})).ModifyIndex, index)
		}
		equal(t, must(client.StateGet(ctx, "Service", "web/1", GetOptions{At: AtIndex(first - 1)})), (*Entry)(nil))
		listed := ""
		for entry, err := range client.StateList(ctx, "Service", ListOptions{At: between, PerPage: 1, Summaries: true}) {
			listed += must(entry, err).Summary.Subject + string(entry.Payload)
		}
		equal(t, listed, `db{"port":5432}web/1{"port":80}`)
		refusedWith(t, "index_ahead", errorOnly(client.StateGet(ctx, "Service", "db", GetOptions{At: AtIndex(1e9)})))
	}
}

// checkLongAnswers publishes more than a page, and more values than a server collects for one response.
func (team *team) checkLongAnswers(t *testing.T) {
	ctx, long := team.ctx, Selection{Topics: []string{"Long"}}
	for frame := range 6 {
		// As a float64, both numbers are the same.
		values := []any{uint64(9582305216543619062), uint64(9582305216543619063), uint64(9582305216543619063)}
		for at := range 900 {
			values = append(values, fmt.Sprint(frame, at, strings.Repeat(".", 1000)))
		}
		var events []Event
		for _, value := range values {
			events = append(events, Event{Topic: "Long", Type: "Done", Time: utc(frame, 0), Payload: fields{"value": value}})
		}
		must(team.clients[0].Publish(ctx, events...))
	}
	group := func(value json.Number, count uint64) Group {
		return Group{[]any{value}, count, []Step{{utc(-5, -30), count}}}
	}
	for _, client := range team.clients {
		var progress []float64
		options := CountOptions{[]string{"Payload.value"}, 24 * time.Hour, 2, func(done float64) { progress = append(progress, done) }}
		largest := []Group{group("9582305216543619063", 12), group("9582305216543619062", 6)}
		equal(t, must(client.Count(ctx, long, options)), Count{5418, largest, 5400, ""})
		if len(progress) == 0 || slices.Min(progress) <= 0 || slices.Max(progress) >= 1 {
			t.Errorf("progress %v", progress)
		}
	}
	newestFirst := must(collect(team.clients[1].History(long, HistoryOptions{NewestFirst: true}).Events(ctx)))
	var oldestFirst []Recorded
	for event, err := range team.clients[1].History(long, HistoryOptions{}).Events(ctx) {
		if oldestFirst = append(oldestFirst, must(event, err)); len(oldestFirst) == 1 {
			must(team.clients[0].Publish(ctx, Event{Topic: "Long", Type: "Later"}))
		}
	}
	slices.Reverse(newestFirst)
	equal(t, []any{len(oldestFirst), reflect.DeepEqual(oldestFirst, newestFirst)}, []any{5418, true})
}

type reply struct {
	status int
	body   string
	header map[string]string
}

// scripted returns a client of an agent that sends these responses.
func scripted(t *testing.T, responses ...reply) *Client {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(writer http.ResponseWriter, _ *http.Request) {
		response := responses[requests.Add(1)-1]
		for name, value := range response.header {
			writer.Header().Set(name, value)
		}
		writer.WriteHeader(response.status)
		fmt.Fprintln(writer, response.body)
	}))
	t.Cleanup(server.Close)
	return &Client{Addresses: []string{server.URL}}
}

func TestAgentOfAnEarlierVersionIsReported(t *testing.T) {
	ctx := contextWithTimeout(t, timeout)
	sending := func(body string) *Client { return scripted(t, reply{200, body, nil}) }
	missing := func(code string) *Client { return scripted(t, reply{404, `{"Error":{"Code":"` + code + `"}}`, nil}) }
	page := `{"Oldest":1,"Newest":1,"From":1,"To":1,"Frames":[]}`
	for _, err := range []error{
		errorOnly(collect(sending(page).History(Selection{}, HistoryOptions{}).Events(ctx))),
		errorOnly(missing("no_such_path").Count(ctx, Selection{}, CountOptions{})),
		errorOnly(missing("no_such_path").Diff(ctx, "T", "k", DiffOptions{})),
		errorOnly(sending("{}").StateGet(ctx, "T", "k", GetOptions{At: AtIndex(1)})),
		errorOnly(missing("no_entry").StateGet(ctx, "T", "k", GetOptions{At: AtIndex(1)})),
		errorOnly(sending("{}").StateGet(ctx, "T", "k", GetOptions{Summaries: true})),
		errorOnly(collect(sending("[]").StateList(ctx, "T", ListOptions{At: "2h"}))),
		errorOnly(collect(sending("{}").Subscribe(ctx, Subscription{Severity: SeverityError}))),
		errorOnly(collect(sending("{}").Subscribe(ctx, Subscription{Summaries: true}))),
	} {
		refusedWith(t, "server_too_old", err)
	}
}

func TestHistoryThatChangesBetweenPagesIsReported(t *testing.T) {
	page := func(oldest, newest int, more bool, timeline string) reply {
		body := fmt.Sprintf(`{"Oldest":%d,"Newest":%d,"From":1,"To":3,"More":%t}`, oldest, newest, more)
		return reply{200, body, map[string]string{"X-Tidings-Timeline": timeline}}
	}
	for at, second := range []reply{page(5, 9, false, "a"), page(1, 9, false, "b"), page(1, 8, false, "a")} {
		history := scripted(t, page(1, 9, true, "a"), second).History(Selection{}, HistoryOptions{})
		if _, err := collect(history.Events(contextWithTimeout(t, timeout))); err == nil || errors.Is(err, ErrGone) != (at < 2) {
			t.Errorf("%v: %v", second, err)
		}
	}
}

func TestListReportsEntriesThatHaveLeftTheHistory(t *testing.T) {
	client := scripted(t, reply{200, `[{"Key":"k"}]`, map[string]string{"X-Tidings-At": "4", "X-Tidings-Unknown": "2"}})
	unknown := 0
	options := ListOptions{At: AtIndex(4), OnUnknown: func(entries int) { unknown += entries }}
	equal(t, must(collect(client.StateList(contextWithTimeout(t, timeout), "T", options))), []Entry{{Key: "k"}})
	equal(t, unknown, 2)
}
