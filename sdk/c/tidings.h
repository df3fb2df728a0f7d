/* Publishes events through the tidings agent on this machine. Link with -ltidings -pthread.
 *
 * All functions are thread-safe, but must not be called from signal handlers. None blocks for longer than the limit
 * set with tidings_set_wait. A background thread communicates with the agent. While the agent is unreachable, up to
 * TIDINGS_WAITING_BYTES_MAX of events are queued in memory, and sent in order after it is back. An event that is sent
 * again after a lost connection is recorded only once. */
#ifndef TIDINGS_H
#define TIDINGS_H

#ifdef __cplusplus
extern "C" {
#endif

/* The version of tidings that this library belongs to. */
#define TIDINGS_VERSION "1.0.0"

/* Default socket of the agent. Override it with the environment variable TIDINGS_SOCKET or tidings_set_socket. */
#define TIDINGS_SOCKET_DEFAULT "/run/tidings/events.sock"

/* Limit of the queued events in bytes. A single event may be larger if the queue is empty. */
#define TIDINGS_WAITING_BYTES_MAX (1 << 20)

/* Default limit for the duration of a call, in milliseconds. */
#define TIDINGS_WAIT_MS_DEFAULT 1000

/* Result of an event. */
enum tidings_result {
    TIDINGS_KEPT = 0,     /* stored on disk */
    TIDINGS_WAITING = 1,  /* queued in the memory of this process, to be sent when the agent accepts it */
    TIDINGS_REFUSED = -1, /* rejected by the agent as invalid: a retry would fail again */
    TIDINGS_FULL = -2,    /* discarded: the queue is full */
    TIDINGS_INVALID = -3  /* discarded: an argument is invalid, or memory allocation failed */
};

/* Details of the result. */
struct tidings_answer {
    unsigned long long index; /* index on the timeline, or 0 if there is none yet */
    char why[256];            /* reason for any result except TIDINGS_KEPT */
};

/* Publishes an event, and waits until it is stored on disk.
 *
 *   topic    what the event is about: "Backup"
 *   type     what happened: "Done"
 *   key      the object it happened to: "orders"; may be NULL
 *   payload  a JSON object as text; may be NULL
 *   answer   receives the details of the result; may be NULL */
enum tidings_result tidings_emit(const char *topic, const char *type, const char *key, const char *payload,
                                 struct tidings_answer *answer);

/* Publishes an event of GlusterFS, with the arguments of its function gf_event: the number from eventtypes.h, and the
 * attributes as "name=gv1;force=1". Returns 0 after the event is queued, without waiting for the agent, or an error of
 * enum tidings_result. At its exit, the process waits until queued events are sent. */
int tidings_gf_event(int event, const char *fmt, ...)
#if defined(__GNUC__)
    __attribute__((format(printf, 2, 3)))
#endif
    ;

/* Waits until the agent has accepted all queued events. Returns the number of events that are still queued. */
unsigned long tidings_flush(void);

/* Number of events of this process by result. */
struct tidings_counts {
    unsigned long long kept;    /* stored on disk */
    unsigned long long refused; /* rejected by the agent */
    unsigned long long dropped; /* discarded, because the queue was full or an argument was invalid */
    unsigned long waiting;      /* queued now */
};
struct tidings_counts tidings_counts(void);

/* Sets the path of the socket for new connections. Returns 0, or TIDINGS_INVALID if the path is too long. */
int tidings_set_socket(const char *path);

/* Sets the limit for the duration of a call, in milliseconds. With 0, calls do not wait. */
void tidings_set_wait(unsigned milliseconds);

#ifdef __cplusplus
}
#endif
#endif
