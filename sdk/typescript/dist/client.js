import { Agents } from "./agents.js";
import { Calls } from "./calls.js";
import { count } from "./count.js";
import { diff } from "./diff.js";
import { variable } from "./environment.js";
import { History } from "./history.js";
import { getEntry, listEntries, pathOf, undefinedIfAbsent } from "./state.js";
import { Subscription } from "./subscription.js";
/**
 * Client for the HTTP API of the agents of one cluster. If an agent does not respond, the client tries the next.
 *
 * `Events` declares payloads, so that the compiler checks them:
 *
 * ```ts
 * interface Events { Backup: { Done: { size: number }; Failed: { reason: string } } }
 * const client = new Client<Events>();
 * ```
 */
export class Client {
    #agents;
    #namespace;
    #calls;
    /** Throws {@link TidingsError} if an address is invalid. */
    constructor(options = {}) {
        this.#agents = new Agents(options);
        this.#namespace = options.namespace ?? variable("TIDINGS_NAMESPACE");
        this.#calls = new Calls(this.#agents, options.timeoutMs ?? 30_000);
    }
    /**
     * Publishes an event, and waits until it is stored on disk.
     *
     * Returns the event's index on the timeline, or `undefined` if an agent has stored the event but cannot reach a server
     * yet. Throws {@link Refused} or {@link Unavailable}.
     */
    async publish(topic, type, ...[key, payload]) {
        return this.publishAll([{ Topic: topic, Type: type, Key: key, Payload: payload }]);
    }
    /** Publishes several events, which are recorded together under one index, or not at all. */
    async publishAll(events, options = {}) {
        const complete = Array.from(events, (event) => ({
            ...event,
            Namespace: event.Namespace ?? this.#namespace,
            // By its ID, the agent recognizes an event that is sent again.
            Id: event.Id ?? randomId(),
        }));
        const { value } = await this.#calls.send("POST", "/v1/events", {
            body: { Events: complete },
            isRepeatable: true,
            signal: options.signal,
        });
        return value.Index;
    }
    /**
     * Follows the timeline: returns the frames with events of these topics, and waits for new ones.
     *
     * ```ts
     * for await (const frame of client.subscribe(["Backup", "Volume:gv1"], { after: last })) {
     *   for (const event of frame.Events) console.log(event.Topic, event.Type, event.Key, event.Payload);
     *   last = frame.Index; // store it to continue here after a restart; 0 is the beginning
     * }
     * ```
     *
     * The subscription reconnects after a lost connection, without missing or repeating a frame. It throws {@link Gone} if
     * the timeline no longer contains the next frames, and {@link Refused} if a parameter is invalid or an object of the
     * archive is missing or damaged.
     *
     * @param topics one or several topics such as `"Backup"`, or `"Backup:orders"` for one key of the topic; default: all
     */
    subscribe(topics = [], options = {}) {
        const selected = typeof topics === "string" ? [topics] : topics;
        return new Subscription(this.#agents, selected, { namespace: this.#namespace, ...options });
    }
    /**
     * Returns the past events that match, in the order of the timeline. Unlike a subscription, the iteration ends.
     *
     * ```ts
     * for await (const event of client.history("Job:web", { since: "2h", summaries: true })) {
     *   console.log(event.Time, event.Summary.Sentence);
     * }
     * ```
     *
     * Like all questions about the past, it throws {@link Refused} with the server's code if it is invalid, or with
     * `server_too_old` if the agent cannot answer it.
     *
     * @param topics one or several topics such as `"Job"`, or `"Job:web"` for one key of the topic; default: all
     */
    history(topics = [], options = {}) {
        return new History(this.#calls, topics, this.#inNamespace(options));
    }
    /** Counts exactly the events that {@link history} returns. A long count takes several requests. */
    count(topics = [], options = {}) {
        return count(this.#calls, topics, this.#inNamespace(options));
    }
    /** Compares two versions of an object; by default the last two that differ. */
    diff(topic, key, options = {}) {
        return diff(this.#calls, topic, key, this.#inNamespace(options));
    }
    /** Returns an entry of the state, or `undefined` if it does not exist. */
    stateGet(topic, key, options = {}) {
        return getEntry(this.#calls, topic, key, this.#inNamespace(options));
    }
    /**
     * Sets an entry of the state to a JSON object. Returns the index of the change.
     *
     * The client repeats the request only if no agent can have executed it. Otherwise the call throws
     * {@link Unavailable}: read the entry before you try again.
     */
    async statePut(topic, key, payload, options = {}) {
        return (await this.#change("PUT", topic, key, options, payload)).value.Index;
    }
    /** Deletes an entry of the state. Returns the index of the change, or `undefined` if the entry did not exist. */
    async stateDelete(topic, key, options = {}) {
        return (await undefinedIfAbsent(this.#change("DELETE", topic, key, options)))?.value.Index;
    }
    /**
     * Returns the entries of a topic, sorted by namespace and key. Without `at`, an entry that changes meanwhile may be
     * missing or appear twice if the client needs several requests.
     */
    stateList(topic, options = {}) {
        return listEntries(this.#calls, topic, this.#inNamespace(options));
    }
    #inNamespace(options) {
        return { ...options, namespace: options.namespace ?? this.#namespace };
    }
    #change(method, topic, key, options, body) {
        const query = [
            ["namespace", options.namespace ?? this.#namespace],
            ["cas", options.compareAndSet],
            ["type", options.eventType],
        ];
        const call = { query, body, isRepeatable: false, signal: options.signal };
        return this.#calls.send(method, pathOf(topic, key), call);
    }
}
/** 128 random bits. Browsers have `crypto.randomUUID` only for pages that were loaded over TLS. */
function randomId() {
    const bytes = crypto.getRandomValues(new Uint8Array(16));
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
