package tidings

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// SocketDefault is the path of the agent's socket, unless the environment variable TIDINGS_SOCKET is set.
const SocketDefault = "/run/tidings/events.sock"

// userSocket is the socket of an agent that the user started with --dev, in XDG_RUNTIME_DIR.
const userSocket = "tidings/events.sock"

// warningDelay is the time without an agent after which a warning says so.
const warningDelay = 500 * time.Millisecond

// eventsInFlight limits the events without a response, so that all responses fit into the buffer of the socket.
const eventsInFlight = 256

// Emitter publishes events through the agent on this machine. It opens a connection for the first event, and shares it
// among all callers. The zero value is ready to use. An Emitter is safe for concurrent use, and concurrent events are
// faster, since the agent stores them with one flush of the disk.
type Emitter struct {
	// Path of the agent's socket. If empty, the path in the environment variable TIDINGS_SOCKET, or SocketDefault, or
	// that of an agent which this user started with --dev. Must not change after the first event.
	Path string

	lock         sync.Mutex
	connection   *connection
	failingSince time.Time // while no agent has responded yet
	hasWarned    bool
}

var emitter Emitter

// Emit publishes an event through the agent on this machine; see [Emitter.Emit].
func Emit(ctx context.Context, event Event) (uint64, error) { return emitter.Emit(ctx, event) }

// GfEvent publishes an event of GlusterFS; see [Emitter.GfEvent].
func GfEvent(ctx context.Context, event int, format string, values ...any) (uint64, error) {
	return emitter.GfEvent(ctx, event, format, values...)
}

// Emit publishes an event and waits until it is stored on disk. It returns the event's index on the timeline, or 0 if
// the agent has stored the event but cannot reach a server yet. It retries until ctx is done. An event that is sent again
// is recorded only once. If the event is invalid, the error is a [*Refused].
func (emitter *Emitter) Emit(ctx context.Context, event Event) (uint64, error) {
	event.setDefaults()
	return emitter.send(ctx, event)
}

// GfEvent publishes an event of GlusterFS with the arguments of its function gf_event: GfEvent(ctx, 2, "name=%s", volume).
func (emitter *Emitter) GfEvent(ctx context.Context, event int, format string, values ...any) (uint64, error) {
	line := fmt.Sprintf("%d %d ", time.Now().Unix(), event) + fmt.Sprintf(format, values...)
	return emitter.send(ctx, map[string]string{"Id": rand.Text(), "Line": line})
}

// Close closes the connection. The next event opens a new one.
func (emitter *Emitter) Close() {
	emitter.lock.Lock()
	defer emitter.lock.Unlock()
	if emitter.connection != nil {
		emitter.connection.close()
	}
}

func (event *Event) setDefaults() {
	if event.ID == "" {
		event.ID = rand.Text()
	}
	if event.Time.IsZero() {
		event.Time = time.Now()
	}
	event.Time = event.Time.UTC()
}

func (emitter *Emitter) send(ctx context.Context, event any) (index uint64, err error) {
	line, err := json.Marshal(event)
	if err != nil {
		return 0, err
	}
	line = append(line, '\n')
	err = retry(ctx, 1, func() (bool, error) {
		connection, err := emitter.connect(ctx)
		if err != nil {
			return false, err
		}
		response := connection.send(ctx, line)
		index = response.index
		return !response.retry, response.err
	})
	return index, err
}

func (emitter *Emitter) path() string {
	if emitter.Path != "" {
		return emitter.Path
	}
	if path := os.Getenv("TIDINGS_SOCKET"); path != "" {
		return path
	}
	if exists(SocketDefault) {
		return SocketDefault
	}
	if directory := os.Getenv("XDG_RUNTIME_DIR"); directory != "" {
		if own := filepath.Join(directory, userSocket); exists(own) {
			return own
		}
	}
	// Any user can create a directory of this name, so its owner must match.
	private := filepath.Join(os.TempDir(), fmt.Sprintf("tidings-%d", os.Geteuid()))
	if own := filepath.Join(private, "events.sock"); isOwnDirectory(private) && exists(own) {
		return own
	}
	return SocketDefault
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (emitter *Emitter) connect(ctx context.Context) (*connection, error) {
	emitter.lock.Lock()
	defer emitter.lock.Unlock()
	if emitter.connection != nil && emitter.connection.isOpen() {
		return emitter.connection, nil
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", emitter.path())
	if err != nil {
		if emitter.connection == nil {
			err = fmt.Errorf("%w; if the agent has another socket, set TIDINGS_SOCKET to its path", err)
			if emitter.failingSince.IsZero() {
				emitter.failingSince = time.Now()
			}
			if !emitter.hasWarned && time.Since(emitter.failingSince) > warningDelay {
				emitter.hasWarned = true
				slog.Warn("cannot publish events yet; still trying", "error", err)
			}
		}
		return nil, err
	}
	emitter.connection = newConnection(conn)
	return emitter.connection, nil
}
