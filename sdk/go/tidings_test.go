package tidings

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// timeout is long enough for a heavily loaded machine.
const timeout = time.Minute

// agent is a running agent. TIDINGS_BIN is the path of its program.
type agent struct {
	*testing.T
	directory string
	flags     []string
	process   *exec.Cmd
}

func start(t *testing.T, flags ...string) *agent {
	agent := &agent{T: t, directory: t.TempDir(), flags: flags}
	agent.start()
	t.Cleanup(func() { agent.stop(syscall.SIGKILL) })
	return agent
}

func (agent *agent) start() {
	agent.Helper()
	program := os.Getenv("TIDINGS_BIN")
	if program == "" {
		agent.Fatal("TIDINGS_BIN is not set: set it to the path of the program tidings")
	}
	agent.process = exec.Command(program, "agent", "--data-dir", agent.directory, "--http", "127.0.0.1:0",
		"--gossip", "off", "--socket", agent.socket())
	agent.process.Args = append(agent.process.Args, agent.flags...)
	if err := agent.process.Start(); err != nil {
		agent.Fatal(err)
	}
}

func (agent *agent) stop(signal syscall.Signal) {
	if agent.process != nil {
		agent.process.Process.Signal(signal)
		agent.process.Wait()
		agent.process = nil
	}
}

func (agent *agent) socket() string { return filepath.Join(agent.directory, "events.sock") }

// address waits until the agent accepts HTTP requests, and returns its address.
func (agent *agent) address() string {
	agent.Helper()
	var listening struct {
		HTTP string
		PID  int
	}
	for began := time.Now(); time.Since(began) < timeout; time.Sleep(5 * time.Millisecond) {
		text, err := os.ReadFile(filepath.Join(agent.directory, "listening.json"))
		if err == nil && json.Unmarshal(text, &listening) == nil && listening.PID == agent.process.Process.Pid {
			return listening.HTTP
		}
	}
	agent.Fatal("the agent did not start in time")
	return ""
}

func contextWithTimeout(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	return ctx
}

func TestValidEventsAreStoredAndOthersRejected(t *testing.T) {
	agent := start(t)
	emitter := &Emitter{Path: agent.socket()}
	defer emitter.Close()
	ctx := contextWithTimeout(t, timeout)
	for wanted := uint64(1); wanted <= 3; wanted++ {
		index, err := emitter.Emit(ctx, Event{Topic: "Test", Type: "Told", Payload: map[string]int{"a": 1}})
		if err != nil || index != wanted {
			t.Fatalf("%d %v", index, err)
		}
	}
	if index, err := emitter.GfEvent(ctx, 2, "name=%s", "gv1"); err != nil || index != 4 {
		t.Fatalf("%d %v", index, err)
	}
	_, err := emitter.Emit(ctx, Event{Topic: "Test", Type: "T", Payload: []int{1}})
	var refused *Refused
	if !errors.As(err, &refused) || refused.Code != "payload_kind" {
		t.Fatalf("%v", err)
	}
}

func TestSocketOfADevelopmentServerIsFound(t *testing.T) {
	if exists(SocketDefault) {
		t.Skip("this machine has an agent")
	}
	agent := start(t)
	if err := os.Symlink(agent.directory, filepath.Join(agent.directory, "tidings")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TIDINGS_SOCKET", "")
	t.Setenv("XDG_RUNTIME_DIR", agent.directory)
	emitter := &Emitter{}
	defer emitter.Close()
	if index, err := emitter.Emit(contextWithTimeout(t, timeout), Event{Topic: "Test", Type: "T"}); err != nil || index != 1 {
		t.Fatalf("%d %v", index, err)
	}
}

func TestSocketInTheTemporaryDirectoryIsFoundButNotThroughALink(t *testing.T) {
	if exists(SocketDefault) {
		t.Skip("this machine has an agent")
	}
	shared, other := t.TempDir(), t.TempDir()
	t.Setenv("TIDINGS_SOCKET", "")
	t.Setenv("XDG_RUNTIME_DIR", "")
	t.Setenv("TMPDIR", shared)
	private := filepath.Join(shared, fmt.Sprintf("tidings-%d", os.Geteuid()))
	if err := errors.Join(os.WriteFile(filepath.Join(other, "events.sock"), nil, 0o600), os.Symlink(other, private)); err != nil {
		t.Fatal(err)
	}
	if path := new(Emitter).path(); path != SocketDefault {
		t.Fatal(path)
	}
	if err := errors.Join(os.Remove(private), os.Rename(other, private)); err != nil {
		t.Fatal(err)
	}
	if path := new(Emitter).path(); path != filepath.Join(private, "events.sock") {
		t.Fatal(path)
	}
}

func TestEmitWithoutAgentFailsWhenContextIsDone(t *testing.T) {
	emitter := &Emitter{Path: filepath.Join(t.TempDir(), "none")}
	_, err := emitter.Emit(contextWithTimeout(t, time.Second), Event{Topic: "Test", Type: "T"})
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no such file") {
		t.Fatalf("%v", err)
	}
}

func TestPublishWaitsAsLongAsTheAgentAsks(t *testing.T) {
	responses := []func(http.ResponseWriter){
		func(w http.ResponseWriter) {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		},
		func(w http.ResponseWriter) {
			w.Header().Set("Date", "Sun, 06 Nov 1994 08:49:36 GMT")
			w.Header().Set("Retry-After", "Sun, 06 Nov 1994 08:49:37 GMT")
			w.WriteHeader(http.StatusServiceUnavailable)
		},
		func(w http.ResponseWriter) { w.Write([]byte(`{"Index":7}`)) },
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		responses[0](w)
		responses = responses[1:]
	}))
	defer server.Close()
	began := time.Now()
	client := &Client{Addresses: []string{server.URL}}
	index, err := client.Publish(contextWithTimeout(t, timeout), Event{Topic: "Test", Type: "T"})
	if err != nil || index != 7 || time.Since(began) < 2*time.Second {
		t.Fatalf("%d %v after %s", index, err, time.Since(began))
	}
}

func TestKilledAgentRecordsEachEventOnce(t *testing.T) {
	const publishers, each = 8, 200
	agent := start(t)
	emitter := &Emitter{Path: agent.socket()}
	defer emitter.Close()
	ctx := contextWithTimeout(t, 5*timeout)
	var running sync.WaitGroup
	for range publishers {
		running.Add(1)
		go func() {
			defer running.Done()
			for range each {
				if _, err := emitter.Emit(ctx, Event{Topic: "Test", Type: "Told"}); err != nil {
					t.Error(err)
					return
				}
			}
		}()
	}
	agent.address()
	agent.stop(syscall.SIGKILL)
	agent.start()
	running.Wait()
	index, err := emitter.Emit(ctx, Event{Topic: "Test", Type: "Last"})
	if err != nil || index != publishers*each+1 {
		t.Fatalf("%d %v", index, err)
	}
}

func TestSubscriptionContinuesAfterRestart(t *testing.T) {
	agent := start(t)
	client := &Client{Addresses: []string{agent.address()}}
	ctx := contextWithTimeout(t, timeout)
	publish := func(key string) {
		if _, err := client.Publish(ctx, Event{Topic: "Test", Type: "T", Key: key}, Event{Topic: "Other", Type: "T"}); err != nil {
			t.Error(err)
		}
	}
	publish("a")
	publish("b")
	var keys string
	for frame, err := range client.Subscribe(ctx, Subscription{Topics: []string{"Test"}, From: After(1)}) {
		if err != nil {
			t.Fatal(err)
		}
		keys += frame.Events[0].Key
		switch frame.Events[0].Key {
		case "b":
			// The agent gets another port when it restarts.
			agent.stop(syscall.SIGTERM)
			agent.start()
			client.Addresses = []string{agent.address()}
			publish("c")
		case "c":
			if keys != "bc" || frame.Index != 3 {
				t.Fatalf("%s %d", keys, frame.Index)
			}
			for _, err := range client.Subscribe(ctx, Subscription{From: After(70)}) {
				if !errors.Is(err, ErrGone) {
					t.Fatal(err)
				}
			}
			return
		}
	}
}

func TestSubscriptionWithoutAgentWarnsOnce(t *testing.T) {
	var printed bytes.Buffer
	previous := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(&printed, nil)))
	defer slog.SetDefault(previous)
	closed := httptest.NewServer(nil)
	closed.Close()
	client := &Client{Addresses: []string{closed.URL}}
	for began := time.Now(); printed.Len() == 0 && time.Since(began) < timeout; {
		for _, err := range client.Subscribe(contextWithTimeout(t, 4*warningDelay), Subscription{}) {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
		}
	}
	if strings.Count(printed.String(), "TIDINGS_ADDR") != 1 || !strings.Contains(printed.String(), closed.URL) {
		t.Error(printed.String())
	}
}

func TestUnavailableArchiveIsRetriedWithAWarningAndDamagedOneIsRefused(t *testing.T) {
	subscribe := func(ctx context.Context, client *Client) error {
		for _, err := range client.Subscribe(ctx, Subscription{From: After(3)}) {
			return err
		}
		return nil
	}
	ask := func(ctx context.Context, client *Client) error {
		for _, err := range client.History(Selection{}, HistoryOptions{}).Events(ctx) {
			return err
		}
		return nil
	}
	for _, test := range []struct {
		name   string
		isLine bool
		read   func(context.Context, *Client) error
	}{{"last line", true, subscribe}, {"opening", false, subscribe}, {"question", false, ask}} {
		t.Run(test.name, func(t *testing.T) {
			var printed bytes.Buffer
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(slog.New(slog.NewTextHandler(&printed, nil)))
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				status, body := 503, `{"Error":{"Code":"archive_unavailable","Message":"cannot read 1.zst"}}`
				if requests.Add(1) > 2 {
					status, body = 500, `{"Error":{"Code":"archive_damaged","Message":"1.zst is missing"}}`
				}
				if test.isLine {
					status, body = 200, `{"Index":3,"Events":[]}`+"\n"+body
				}
				w.WriteHeader(status)
				io.WriteString(w, body+"\n")
			}))
			defer server.Close()
			err := test.read(contextWithTimeout(t, timeout), &Client{Addresses: []string{server.URL}})
			var refused *Refused
			if !errors.As(err, &refused) || *refused != (Refused{"archive_damaged", "1.zst is missing"}) || requests.Load() != 3 {
				t.Errorf("%v after %d requests", err, requests.Load())
			}
			if strings.Count(printed.String(), "cannot read 1.zst") != 1 {
				t.Errorf("warnings: %q", printed.String())
			}
		})
	}
}

func TestClientPublishesToAndFollowsItsNamespace(t *testing.T) {
	agent := start(t)
	ctx := contextWithTimeout(t, timeout)
	t.Setenv("TIDINGS_NAMESPACE", "ops")
	ops := &Client{Addresses: []string{agent.address()}}
	dev := &Client{Addresses: []string{agent.address()}, Namespace: "dev"}
	_, err := ops.Publish(ctx, Event{Topic: "Test", Type: "T"}, Event{Topic: "Test", Type: "T", Namespace: "dev"})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		client    *Client
		namespace string
		expected  string
	}{{ops, "", "ops "}, {dev, "", "dev "}, {ops, "*", "ops dev "}} {
		subscription := Subscription{Topics: []string{"Test"}, From: After(0), Namespace: test.namespace}
		for frame, err := range test.client.Subscribe(ctx, subscription) {
			if err != nil {
				t.Fatal(err)
			}
			found := ""
			for _, event := range frame.Events {
				found += event.Namespace + " "
			}
			if found != test.expected {
				t.Errorf("%q, not %q", found, test.expected)
			}
			break
		}
	}
}

// writeFile writes a file of a test, and returns its path.
func writeFile(t *testing.T, name string, text []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestHTTPSAgentNeedsTrustedCertificate(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.Header.Get("Authorization") != "Bearer hush" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Write([]byte(`{"Index":7}`))
	}))
	defer server.Close()
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Setenv("TIDINGS_TOKEN_FILE", writeFile(t, "token", []byte("hush\n")))
	publish := func(client *Client) (uint64, error) {
		client.Addresses = []string{server.URL}
		return client.Publish(contextWithTimeout(t, timeout), Event{Topic: "Test", Type: "T"})
	}
	// No retry can succeed, so the errors are returned at once.
	if _, err := publish(&Client{}); err == nil || !strings.Contains(err.Error(), "TIDINGS_CACERT") {
		t.Fatal(err)
	}
	for _, err := range (&Client{Addresses: []string{server.URL}}).Subscribe(t.Context(), Subscription{}) {
		if err == nil || !strings.Contains(err.Error(), "TIDINGS_CACERT") {
			t.Fatal(err)
		}
	}
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	t.Setenv("TIDINGS_CACERT", writeFile(t, "ca.pem", authority))
	if index, err := publish(&Client{}); err != nil || index != 7 {
		t.Fatal(index, err)
	}
	t.Setenv("TIDINGS_TLS_SERVER_NAME", "other.example")
	if _, err := publish(&Client{}); err == nil || !strings.Contains(err.Error(), "TIDINGS_TLS_SERVER_NAME") {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(server.Certificate())
	if index, err := publish(&Client{TLSConfig: &tls.Config{RootCAs: pool}}); err != nil || index != 7 {
		t.Fatal(index, err)
	}
	t.Setenv("TIDINGS_CACERT", filepath.Join(t.TempDir(), "absent"))
	if _, err := publish(&Client{}); !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
}
