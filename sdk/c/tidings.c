/* Client for the events socket of the agent. docs/guides/events-socket.md describes the protocol.
 *
 *   callers ──▶ unsent ──▶ socket ──▶ sent ── "ok" or "refused" ──▶ done
 *                 ▲                     │
 *                 ├── connection lost ──┤
 *                 └── retry ◀── "later" ┘
 *
 * Callers only append to the list `unsent`. A background thread, the sender, moves the events on from there. */
#define _GNU_SOURCE
#include "tidings.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

/* Limit of the events in one call of sendmsg. */
#define SEND_EVENTS_MAX 64
/* First and longest pause between two attempts to connect. */
#define CONNECT_PAUSE_MS 20
#define CONNECT_PAUSE_MS_MAX 1000
/* Pause before events are sent again that the agent answered with "later". */
#define RETRY_PAUSE_MS 200
/* Longer responses are truncated. */
#define RESPONSE_BYTES_MAX 1024

/* A caller that waits for the result of its event. Lives on the stack of the caller. */
struct waiter {
    bool is_done;
    enum tidings_result result;
    struct tidings_answer answer;
};

struct event {
    struct event *next;
    struct waiter *waiter; /* NULL if no caller waits */
    size_t length;
    char *line;
};

struct list {
    struct event *first, *last;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed; /* there is more capacity, or the result of an event is known */
    pthread_t sender;
    bool is_running, is_stopping, is_closed;
    bool is_asleep; /* the sender waits in poll, and has to be woken through the pipe `wake` */
    int wake[2];
    int socket;          /* -1 without a connection */
    bool is_unreachable; /* the last attempt to connect failed */
    struct list unsent, sent, retry;
    size_t offset; /* number of bytes of the first unsent event that are sent already */
    size_t bytes;
    unsigned wait_ms;
    char path[sizeof(((struct sockaddr_un *)0)->sun_path)];
    bool has_fixed_path; /* given by the program or TIDINGS_SOCKET */
    bool was_connected;
    char last_error[128]; /* why the agent did not accept events */
    char id[17];          /* random ID of this process, the first part of the IDs of its events */
    unsigned long long next_id;
    struct tidings_counts counts;
} client = {
    .lock = PTHREAD_MUTEX_INITIALIZER,
    .wake = {-1, -1},
    .socket = -1,
    .wait_ms = TIDINGS_WAIT_MS_DEFAULT,
};

static pthread_once_t once = PTHREAD_ONCE_INIT;

/* ---- lists ---- */

static void push(struct list *list, struct event *event) {
    event->next = NULL;
    if (list->last)
        list->last->next = event;
    else
        list->first = event;
    list->last = event;
}

static struct event *pop(struct list *list) {
    struct event *event = list->first;
    if (event) {
        list->first = event->next;
        if (!list->first)
            list->last = NULL;
    }
    return event;
}

/* Moves all events of `front` before those of `list`. */
static void prepend(struct list *list, struct list *front) {
    if (!front->first)
        return;
    front->last->next = list->first;
    if (!list->last)
        list->last = front->last;
    list->first = front->first;
    *front = (struct list){NULL, NULL};
}

/* ---- text ---- */

struct text {
    char *bytes;
    size_t length, capacity;
    bool is_out_of_memory;
};

static void append(struct text *text, const char *bytes, size_t length) {
    if (length == 0)
        return;
    if (text->length + length > text->capacity) {
        size_t capacity = 2 * (text->length + length) + 128;
        char *grown = realloc(text->bytes, capacity);
        if (!grown) {
            text->is_out_of_memory = true;
            return;
        }
        text->bytes = grown;
        text->capacity = capacity;
    }
    memcpy(text->bytes + text->length, bytes, length);
    text->length += length;
}

static void append_text(struct text *text, const char *bytes) { append(text, bytes, strlen(bytes)); }

/* Length in bytes of the UTF-8 character at `at`, or 0 if it is invalid. */
static size_t utf8_length(const unsigned char *at) {
    size_t length = at[0] < 0x80 ? 1 : at[0] < 0xc2 ? 0 : at[0] < 0xe0 ? 2 : at[0] < 0xf0 ? 3 : at[0] < 0xf5 ? 4 : 0;
    /* The terminating NUL is no continuation byte, so that nothing after it is read. */
    for (size_t i = 1; i < length; i++)
        if ((at[i] & 0xc0) != 0x80)
            return 0;
    bool is_overlong = (at[0] == 0xe0 && at[1] < 0xa0) || (at[0] == 0xf0 && at[1] < 0x90);
    bool is_no_character = (at[0] == 0xed && at[1] > 0x9f) || (at[0] == 0xf4 && at[1] > 0x8f);
    return is_overlong || is_no_character ? 0 : length;
}

/* Appends a JSON string. Invalid UTF-8 is replaced by U+FFFD, since agents reject it. */
static void append_json_string(struct text *text, const char *string) {
    append_text(text, "\"");
    const unsigned char *at = (const unsigned char *)string, *plain = at;
    while (*at) {
        size_t length = utf8_length(at);
        if (length > 0 && *at >= 0x20 && *at != '"' && *at != '\\') {
            at += length;
            continue;
        }
        append(text, (const char *)plain, (size_t)(at - plain));
        char escaped[8];
        if (length == 0)
            strcpy(escaped, "\\ufffd");
        else if (*at < 0x20)
            snprintf(escaped, sizeof escaped, "\\u%04x", *at);
        else
            snprintf(escaped, sizeof escaped, "\\%c", *at);
        append_text(text, escaped);
        plain = ++at;
    }
    append(text, (const char *)plain, (size_t)(at - plain));
    append_text(text, "\"");
}

/* ---- differences between Linux and macOS ---- */

#ifdef __APPLE__

/* The only clock of condition variables. */
#define DEADLINE_CLOCK CLOCK_REALTIME

static bool set_flags(int file) {
    return fcntl(file, F_SETFD, FD_CLOEXEC) == 0 && fcntl(file, F_SETFL, O_NONBLOCK) == 0;
}

static int open_socket(void) {
    int file = socket(AF_UNIX, SOCK_STREAM, 0), yes = 1;
    if (file < 0)
        return -1;
    /* A lost connection must not end the program with SIGPIPE. */
    if (setsockopt(file, SOL_SOCKET, SO_NOSIGPIPE, &yes, sizeof yes) == 0 && set_flags(file))
        return file;
    close(file);
    return -1;
}

static bool open_pipe(int ends[2]) { return pipe(ends) == 0 && set_flags(ends[0]) && set_flags(ends[1]); }

static void init_condition(pthread_cond_t *condition) { pthread_cond_init(condition, NULL); }

#else

#define DEADLINE_CLOCK CLOCK_MONOTONIC

static int open_socket(void) { return socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); }

static bool open_pipe(int ends[2]) { return pipe2(ends, O_CLOEXEC | O_NONBLOCK) == 0; }

static void init_condition(pthread_cond_t *condition) {
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, DEADLINE_CLOCK);
    pthread_cond_init(condition, &attributes);
    pthread_condattr_destroy(&attributes);
}

#endif

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0
#endif

/* ---- time ---- */

static long long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static struct timespec deadline_in(unsigned milliseconds) {
    struct timespec at;
    clock_gettime(DEADLINE_CLOCK, &at);
    at.tv_sec += milliseconds / 1000;
    at.tv_nsec += (long)(milliseconds % 1000) * 1000000;
    if (at.tv_nsec >= 1000000000) {
        at.tv_sec++;
        at.tv_nsec -= 1000000000;
    }
    return at;
}

/* ---- sender: holds the lock except while it sends or waits ---- */

/* State that only the sender uses. */
struct sender {
    long long next_attempt; /* earliest time to connect */
    int pause;              /* until the attempt after that */
    long long retry_at;     /* when to send the events in `retry` again */
    bool is_writable;
    size_t length;
    char line[RESPONSE_BYTES_MAX]; /* the response that is being received */
};

static void set_last_error(const char *error) {
    snprintf(client.last_error, sizeof client.last_error, "%.*s", (int)sizeof client.last_error - 1, error);
}

/* Reports the result of an event to its caller, and frees the event. */
static void complete(struct event *event, enum tidings_result result, unsigned long long index, const char *why) {
    struct waiter *waiter = event->waiter;
    if (waiter) {
        waiter->is_done = true;
        waiter->result = result;
        waiter->answer.index = index;
        snprintf(waiter->answer.why, sizeof waiter->answer.why, "%.*s", (int)sizeof waiter->answer.why - 1, why);
    }
    if (result == TIDINGS_KEPT)
        client.counts.kept++;
    else
        client.counts.refused++;
    client.counts.waiting--;
    client.bytes -= event->length;
    free(event->line);
    free(event);
}

static void disconnect(const char *error) {
    if (client.socket >= 0)
        close(client.socket);
    client.socket = -1;
    client.offset = 0;
    set_last_error(error);
    /* Events without a response are sent again, in their original order. */
    prepend(&client.unsent, &client.sent);
    prepend(&client.unsent, &client.retry);
}

/* Chooses the socket of an agent that this user started with --dev, if XDG_RUNTIME_DIR has one. */
static bool choose_runtime_path(void) {
    const char *directory = getenv("XDG_RUNTIME_DIR");
    if (!directory || !directory[0])
        return false;
    int length = snprintf(client.path, sizeof client.path, "%s/tidings/events.sock", directory);
    return length > 0 && length < (int)sizeof client.path && access(client.path, F_OK) == 0;
}

/* The same for the temporary directory. Any user can create a directory there, so its owner must match. */
static bool choose_temporary_path(void) {
    const char *shared = getenv("TMPDIR");
    int length = snprintf(client.path, sizeof client.path, "%s/tidings-%lu/events.sock",
                          shared && shared[0] ? shared : "/tmp", (unsigned long)geteuid());
    if (length <= 0 || length >= (int)sizeof client.path)
        return false;
    char directory[sizeof client.path];
    strcpy(directory, client.path);
    directory[(size_t)length - strlen("/events.sock")] = '\0';
    struct stat status;
    return lstat(directory, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
           access(client.path, F_OK) == 0;
}

/* Chooses the default socket, or that of an agent which this user started with --dev if only that exists. */
static void choose_path(void) {
    if (access(TIDINGS_SOCKET_DEFAULT, F_OK) == 0 || !(choose_runtime_path() || choose_temporary_path()))
        strcpy(client.path, TIDINGS_SOCKET_DEFAULT);
}

static void connect_agent(struct sender *sender, long long now) {
    if (!client.has_fixed_path && !client.was_connected)
        choose_path();
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path, client.path, sizeof client.path);
    sender->length = 0;
    sender->is_writable = true;
    sender->next_attempt = now + sender->pause;
    sender->pause = 2 * sender->pause > CONNECT_PAUSE_MS_MAX ? CONNECT_PAUSE_MS_MAX : 2 * sender->pause;
    client.socket = open_socket();
    /* Connecting to a Unix socket does not block. */
    client.is_unreachable =
        client.socket < 0 || connect(client.socket, (struct sockaddr *)&address, sizeof address) < 0;
    if (client.is_unreachable) {
        disconnect(strerror(errno));
        /* Callers that wait for capacity give up, since no event can be sent. */
        pthread_cond_broadcast(&client.changed);
    } else {
        client.was_connected = true;
    }
}

/* How many events may be sent now. No event may overtake those in `retry`, but a line that is partly sent has to be
 * completed. */
static size_t sendable_events(void) {
    return !client.retry.first ? SEND_EVENTS_MAX : client.offset > 0 ? 1 : 0;
}

/* Sends unsent events until the socket buffer is full. */
static void send_events(struct sender *sender) {
    struct iovec parts[SEND_EVENTS_MAX];
    size_t count = 0, offset = client.offset, most = sendable_events();
    if (client.socket < 0 || !sender->is_writable)
        return;
    for (struct event *event = client.unsent.first; event && count < most; event = event->next) {
        parts[count].iov_base = event->line + offset;
        parts[count++].iov_len = event->length - offset;
        offset = 0;
    }
    if (count == 0)
        return;
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
    int socket = client.socket;
    /* The lines remain valid without the lock, since only the sender frees them. */
    pthread_mutex_unlock(&client.lock);
    ssize_t sent = sendmsg(socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
    pthread_mutex_lock(&client.lock);
    if (sent < 0) {
        /* The buffer is full, or the connection is lost. wait_for_io detects the latter after it has read the
         * remaining responses. */
        sender->is_writable = false;
        return;
    }
    client.offset += (size_t)sent;
    while (client.unsent.first && client.offset >= client.unsent.first->length) {
        client.offset -= client.unsent.first->length;
        push(&client.sent, pop(&client.unsent));
    }
}

/* Handles one response. Returns false if the connection cannot be used any longer. */
static bool handle_response(struct sender *sender, const char *line) {
    struct event *event = pop(&client.sent);
    bool is_early = !event && client.offset > 0;
    if (is_early) {
        /* The agent rejects a line before it has read all of it, and then stops reading. */
        event = pop(&client.unsent);
        client.offset = 0;
    }
    if (!event)
        return false;
    if (strncmp(line, "ok", 2) == 0 && (line[2] == ' ' || line[2] == 0)) {
        complete(event, TIDINGS_KEPT, strtoull(line + 2, NULL, 10), "");
    } else if (strncmp(line, "refused ", 8) == 0) {
        complete(event, TIDINGS_REFUSED, 0, line + 8);
    } else {
        if (!client.retry.first)
            sender->retry_at = now_ms() + RETRY_PAUSE_MS;
        push(&client.retry, event);
        bool is_later = strncmp(line, "later ", 6) == 0;
        set_last_error(is_later ? line + 6 : line);
        return is_later && !is_early;
    }
    return !is_early;
}

/* Handles received data. Returns false if the connection cannot be used any longer. */
static bool handle_responses(struct sender *sender, const char *bytes, size_t length) {
    bool is_usable = true;
    for (size_t i = 0; i < length && is_usable; i++) {
        if (bytes[i] != '\n') {
            if (sender->length + 1 < sizeof sender->line)
                sender->line[sender->length++] = bytes[i];
            continue;
        }
        sender->line[sender->length] = 0;
        sender->length = 0;
        is_usable = handle_response(sender, sender->line);
    }
    sender->pause = CONNECT_PAUSE_MS;
    pthread_cond_broadcast(&client.changed);
    return is_usable;
}

/* Milliseconds until the sender has something to do without new input, or -1 if it has nothing to do. */
static int idle_time(const struct sender *sender, long long now) {
    long long until = -1;
    if (client.socket < 0 && client.unsent.first)
        until = sender->next_attempt;
    else if (client.unsent.first && sender->is_writable && sendable_events() > 0)
        until = now;
    else if (client.retry.first && !client.sent.first && client.offset == 0)
        until = sender->retry_at;
    return until < 0 ? -1 : until > now ? (int)(until - now) : 0;
}

/* Waits for responses, for space in the socket buffer and for new events, and handles the responses. */
static void wait_for_io(struct sender *sender) {
    int idle = idle_time(sender, now_ms());
    struct pollfd polled[2] = {
        {.fd = client.wake[0], .events = POLLIN},
        {.fd = client.socket, .events = sender->is_writable ? POLLIN : POLLIN | POLLOUT},
    };
    client.is_asleep = idle != 0;
    pthread_mutex_unlock(&client.lock);
    char bytes[RESPONSE_BYTES_MAX * 16];
    ssize_t length = -1;
    int error = EAGAIN;
    poll(polled, 2, idle);
    if (polled[0].revents)
        while (read(polled[0].fd, bytes, sizeof bytes) > 0)
            ;
    if (polled[1].revents & (POLLIN | POLLHUP | POLLERR)) {
        length = recv(polled[1].fd, bytes, sizeof bytes, MSG_DONTWAIT);
        error = errno;
    }
    pthread_mutex_lock(&client.lock);
    client.is_asleep = false;
    if (polled[1].revents & POLLOUT)
        sender->is_writable = true;
    if (length > 0 && !handle_responses(sender, bytes, (size_t)length))
        disconnect("the agent stopped reading from the connection");
    else if (length == 0 || (length < 0 && error != EAGAIN && error != EINTR))
        disconnect("the agent closed the connection");
}

static void *run_sender(void *unused) {
    (void)unused;
    struct sender sender = {.pause = CONNECT_PAUSE_MS};
    pthread_mutex_lock(&client.lock);
    while (!client.is_stopping) {
        long long now = now_ms();
        if (client.retry.first && !client.sent.first && client.offset == 0 && now >= sender.retry_at)
            prepend(&client.unsent, &client.retry);
        if (client.socket < 0 && client.unsent.first && now >= sender.next_attempt)
            connect_agent(&sender, now);
        send_events(&sender);
        wait_for_io(&sender);
    }
    pthread_mutex_unlock(&client.lock);
    return NULL;
}

/* ---- start and shutdown ---- */

static void free_events(struct list *list) {
    struct event *event;
    while ((event = pop(list))) {
        free(event->line);
        free(event);
    }
}

static void reset(void) {
    if (client.socket >= 0)
        close(client.socket);
    if (client.wake[0] >= 0) {
        close(client.wake[0]);
        close(client.wake[1]);
    }
    client.socket = client.wake[0] = client.wake[1] = -1;
    free_events(&client.retry);
    free_events(&client.sent);
    free_events(&client.unsent);
    client.offset = client.bytes = 0;
    client.counts.waiting = 0;
    client.is_running = false;
}

static void before_fork(void) { pthread_mutex_lock(&client.lock); }

static void after_fork(void) { pthread_mutex_unlock(&client.lock); }

/* The child of a fork has no sender thread, and the queued events belong to the parent. */
static void reset_child(void) {
    reset();
    client.id[0] = 0;
    client.counts = (struct tidings_counts){0};
    init_condition(&client.changed);
    pthread_mutex_unlock(&client.lock);
}

static void init(void) {
    init_condition(&client.changed);
    pthread_atfork(before_fork, after_fork, reset_child);
}

/* A random ID, so that the IDs of events are unique among all processes. */
static void choose_process_id(void) {
    unsigned long long id;
    if (client.id[0])
        return;
    if (getentropy(&id, sizeof id) < 0)
        id = (unsigned long long)time(NULL) << 32 ^ (unsigned long long)now_ms() << 22 ^ (unsigned long long)getpid();
    snprintf(client.id, sizeof client.id, "%016llx", id);
}

static bool start_sender(void) {
    const char *path = getenv("TIDINGS_SOCKET");
    if (!client.has_fixed_path && path && path[0]) {
        snprintf(client.path, sizeof client.path, "%s", path);
        client.has_fixed_path = true;
    }
    if (!open_pipe(client.wake))
        return false;
    /* The sender must not handle signals, which are meant for the threads of the program. */
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    client.is_stopping = false;
    client.is_running = pthread_create(&client.sender, NULL, run_sender, NULL) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!client.is_running)
        reset();
    return client.is_running;
}

static void wake_sender(void) {
    if (client.is_asleep) {
        client.is_asleep = false;
        /* If the pipe is full, the sender wakes up anyway. */
        ssize_t written = write(client.wake[1], "", 1);
        (void)written;
    }
}

/* Runs at the exit of the process, and when the library is unloaded. */
__attribute__((destructor)) static void shut_down(void) {
    tidings_flush();
    pthread_mutex_lock(&client.lock);
    bool is_running = client.is_running;
    client.is_closed = client.is_stopping = true;
    if (is_running)
        wake_sender();
    pthread_mutex_unlock(&client.lock);
    if (!is_running)
        return;
    pthread_join(client.sender, NULL);
    pthread_mutex_lock(&client.lock);
    reset();
    pthread_mutex_unlock(&client.lock);
}

/* ---- functions for callers ---- */

/* Every public function disables cancellation, since a cancelled thread would keep the lock, and restores errno. */
struct guard {
    int error, cancel;
};

static struct guard enter(void) {
    struct guard guard = {.error = errno};
    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &guard.cancel);
    pthread_once(&once, init);
    return guard;
}

static void leave(struct guard guard, enum tidings_result result) {
    if (result == TIDINGS_FULL || result == TIDINGS_INVALID) {
        pthread_mutex_lock(&client.lock);
        client.counts.dropped++;
        pthread_mutex_unlock(&client.lock);
    }
    pthread_setcancelstate(guard.cancel, NULL);
    errno = guard.error;
}

/* Waits until an event of this length fits into the queue. The caller holds the lock. */
static bool wait_for_capacity(size_t length, const struct timespec *deadline) {
    while (client.bytes > 0 && client.bytes + length > TIDINGS_WAITING_BYTES_MAX) {
        /* Nothing is sent without an agent, so waiting is useless. */
        if (client.is_unreachable || pthread_cond_timedwait(&client.changed, &client.lock, deadline) != 0)
            return false;
    }
    return true;
}

/* Queues a line, and waits for its result if there is a waiter. Takes ownership of the line. */
static enum tidings_result submit(struct text *line, struct waiter *waiter) {
    struct event *event = line->is_out_of_memory ? NULL : malloc(sizeof *event);
    pthread_mutex_lock(&client.lock);
    struct timespec deadline = deadline_in(client.wait_ms);
    enum tidings_result result = TIDINGS_WAITING;
    if (!event)
        result = TIDINGS_INVALID;
    else if (client.is_closed || (!client.is_running && !start_sender()) || !wait_for_capacity(line->length, &deadline))
        result = TIDINGS_FULL;
    if (result != TIDINGS_WAITING) {
        pthread_mutex_unlock(&client.lock);
        free(line->bytes);
        free(event);
        return result;
    }
    *event = (struct event){.waiter = waiter, .length = line->length, .line = line->bytes};
    client.bytes += event->length;
    client.counts.waiting++;
    push(&client.unsent, event);
    wake_sender();
    if (waiter) {
        while (!waiter->is_done)
            if (pthread_cond_timedwait(&client.changed, &client.lock, &deadline) != 0)
                break;
        if (waiter->is_done) {
            result = waiter->result;
        } else {
            event->waiter = NULL;
            snprintf(waiter->answer.why, sizeof waiter->answer.why, "%.80s at %s: event queued%s",
                     client.last_error[0] ? client.last_error : "no response yet", client.path,
                     client.was_connected ? "" : "; does TIDINGS_SOCKET name the agent's socket?");
        }
    }
    pthread_mutex_unlock(&client.lock);
    return result;
}

/* Begins a line with a unique ID, by which the timeline recognizes an event that is sent again. */
static void begin_line(struct text *line) {
    char id[64];
    pthread_mutex_lock(&client.lock);
    choose_process_id();
    snprintf(id, sizeof id, "{\"Id\":\"%s-%llx\",", client.id, client.next_id++);
    pthread_mutex_unlock(&client.lock);
    append_text(line, id);
}

int tidings_gf_event(int event, const char *fmt, ...) {
    struct guard guard = enter();
    if (event < 0 || !fmt) {
        leave(guard, TIDINGS_INVALID);
        return TIDINGS_INVALID;
    }
    char buffer[512], *body = buffer;
    va_list arguments, again;
    va_start(arguments, fmt);
    va_copy(again, arguments);
    int length = vsnprintf(buffer, sizeof buffer, fmt, arguments);
    if (length >= (int)sizeof buffer && (body = malloc((size_t)length + 1)))
        vsnprintf(body, (size_t)length + 1, fmt, again);
    va_end(again);
    va_end(arguments);

    enum tidings_result result = TIDINGS_INVALID;
    if (length >= 0 && body) {
        struct text line = {0}, datagram = {0};
        char head[48];
        snprintf(head, sizeof head, "%lld %d ", (long long)time(NULL), event);
        append_text(&datagram, head);
        append(&datagram, body, (size_t)length + 1);
        begin_line(&line);
        append_text(&line, "\"Line\":");
        if (datagram.is_out_of_memory)
            line.is_out_of_memory = true;
        else
            append_json_string(&line, datagram.bytes);
        free(datagram.bytes);
        append_text(&line, "}\n");
        result = submit(&line, NULL);
    }
    if (body != buffer)
        free(body);
    leave(guard, result);
    return result == TIDINGS_WAITING ? 0 : result;
}

enum tidings_result tidings_emit(const char *topic, const char *type, const char *key, const char *payload,
                                 struct tidings_answer *answer) {
    struct waiter waiter = {.is_done = false};
    enum tidings_result result = TIDINGS_INVALID;
    struct guard guard = enter();
    if (topic && type) {
        struct text line = {0};
        begin_line(&line);
        struct timespec now;
        struct tm utc;
        clock_gettime(CLOCK_REALTIME, &now);
        gmtime_r(&now.tv_sec, &utc);
        char moment[64];
        size_t length = strftime(moment, sizeof moment, "\"Time\":\"%Y-%m-%dT%H:%M:%S", &utc);
        snprintf(moment + length, sizeof moment - length, ".%06ldZ\",\"Topic\":", now.tv_nsec / 1000);
        append_text(&line, moment);
        append_json_string(&line, topic);
        append_text(&line, ",\"Type\":");
        append_json_string(&line, type);
        append_text(&line, ",\"Key\":");
        append_json_string(&line, key ? key : "");
        if (payload && payload[0]) {
            append_text(&line, ",\"Payload\":");
            size_t start = line.length;
            append_text(&line, payload);
            /* JSON allows line feeds between tokens, but the protocol ends a line with one. */
            for (size_t i = start; i < line.length; i++)
                if (line.bytes[i] == '\n')
                    line.bytes[i] = ' ';
        }
        append_text(&line, "}\n");
        result = submit(&line, &waiter);
    }
    if (result == TIDINGS_FULL)
        strcpy(waiter.answer.why, "the queue for the agent is full");
    else if (result == TIDINGS_INVALID)
        strcpy(waiter.answer.why, "topic or type is NULL, or memory allocation failed");
    if (answer)
        *answer = waiter.answer;
    leave(guard, result);
    return result;
}

unsigned long tidings_flush(void) {
    struct guard guard = enter();
    pthread_mutex_lock(&client.lock);
    struct timespec deadline = deadline_in(client.wait_ms);
    while (client.counts.waiting > 0)
        if (pthread_cond_timedwait(&client.changed, &client.lock, &deadline) != 0)
            break;
    unsigned long waiting = client.counts.waiting;
    pthread_mutex_unlock(&client.lock);
    leave(guard, TIDINGS_KEPT);
    return waiting;
}

struct tidings_counts tidings_counts(void) {
    struct guard guard = enter();
    pthread_mutex_lock(&client.lock);
    struct tidings_counts counts = client.counts;
    pthread_mutex_unlock(&client.lock);
    leave(guard, TIDINGS_KEPT);
    return counts;
}

int tidings_set_socket(const char *path) {
    if (!path || !path[0] || strlen(path) >= sizeof client.path)
        return TIDINGS_INVALID;
    struct guard guard = enter();
    pthread_mutex_lock(&client.lock);
    strcpy(client.path, path);
    client.has_fixed_path = true;
    pthread_mutex_unlock(&client.lock);
    leave(guard, TIDINGS_KEPT);
    return 0;
}

void tidings_set_wait(unsigned milliseconds) {
    struct guard guard = enter();
    pthread_mutex_lock(&client.lock);
    client.wait_ms = milliseconds;
    pthread_mutex_unlock(&client.lock);
    leave(guard, TIDINGS_KEPT);
}
