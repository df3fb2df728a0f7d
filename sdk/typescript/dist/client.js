import { Agents, received } from "./agents.js";
import { variable } from "./environment.js";
import { AttemptFailed, Refused, TidingsError, Unavailable } from "./errors.js";
import { Delays, sleep, TimeLimit } from "./retries.js";
import { Subscription } from "./subscription.js";
/**
 * How long the client waits for the response to a request before it tries again. An agent responds within 7 s even
 * without a leader. The time doubles after each round, so that a large request passes a slow network.
 */
const ATTEMPT_MS = 10_000;
/** Entries of the state that a list requests at once. */
const ENTRIES_PER_PAGE = 1_000;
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
    #timeoutMs;
    /** Throws {@link TidingsError} if an address is invalid. */
    constructor(options = {}) {
        this.#agents = new Agents(options);
        this.#namespace = options.namespace ?? variable("TIDINGS_NAMESPACE");
        this.#timeoutMs = options.timeoutMs ?? 30_000;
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
        const { value } = await this.#call("POST", "/v1/events", {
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
     * the timeline no longer contains the next frames, and {@link Refused} if a parameter is invalid.
     *
     * @param topics one or several topics such as `"Backup"`, or `"Backup:orders"` for one key of the topic; default: all
     */
    subscribe(topics = [], options = {}) {
        const selected = typeof topics === "string" ? [topics] : topics;
        return new Subscription(this.#agents, selected, { namespace: this.#namespace, ...options });
    }
    /** Returns an entry of the state, or `undefined` if it does not exist. */
    async stateGet(topic, key, { namespace = this.#namespace, signal } = {}) {
        const query = [["namespace", namespace]];
        const entry = this.#call("GET", pathOf(topic, key), { query, isRepeatable: true, signal });
        return (await undefinedIfAbsent(entry))?.value;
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
     * Returns the entries of a topic, sorted by namespace and key. An entry that changes meanwhile may be missing or appear
     * twice if the client needs several requests.
     */
    async *stateList(topic, { namespace = this.#namespace, prefix, filter, perPage = ENTRIES_PER_PAGE, signal } = {}) {
        let token;
        do {
            const query = [
                ["namespace", namespace],
                ["prefix", prefix],
                ["filter", filter],
                ["per_page", perPage],
                ["next_token", token],
            ];
            const page = await this.#call("GET", pathOf(topic), { query, isRepeatable: true, signal });
            yield* page.value;
            token = page.headers.get("X-Nomad-NextToken") || undefined;
        } while (token);
    }
    #change(method, topic, key, options, body) {
        const query = [
            ["namespace", options.namespace ?? this.#namespace],
            ["cas", options.compareAndSet],
            ["type", options.eventType],
        ];
        const call = { query, body, isRepeatable: false, signal: options.signal };
        return this.#call(method, pathOf(topic, key), call);
    }
    /** Sends a request until an agent executes it. */
    async #call(method, path, call) {
        const startedMs = performance.now();
        const deadline = startedMs + this.#timeoutMs;
        const delays = new Delays(this.#agents.count);
        // An agent that accepts a request and never responds must leave time to try again.
        const firstLimitMs = call.isRepeatable ? Math.min(this.#timeoutMs / this.#agents.count, ATTEMPT_MS) : Infinity;
        let timeouts = 0;
        let misconfigured = 0;
        let reason;
        for (;;) {
            const address = this.#agents.current;
            const limitMs = firstLimitMs * 2 ** Math.floor(timeouts / this.#agents.count);
            try {
                return await this.#attempt(address, method, path, call, Math.min(limitMs, deadline - performance.now()));
            }
            catch (failure) {
                if (!(failure instanceof AttemptFailed))
                    throw failure;
                // The last attempt often has little time. Then the error before it is more useful.
                reason = failure.isTimeout && reason ? reason : failure;
                this.#agents.leave(address);
                timeouts += Number(failure.isTimeout);
                misconfigured += Number(failure.isMisconfigured);
                const isFinal = misconfigured >= this.#agents.count || !(call.isRepeatable || failure.isUnexecuted);
                const delayMs = delays.next(failure);
                if (isFinal)
                    throw failure;
                this.#agents.report(startedMs, failure);
                if (performance.now() + delayMs > deadline) {
                    throw new Unavailable(`no agent confirmed the request within ${this.#timeoutMs / 1_000} s: ${reason.message}`);
                }
                await sleep(delayMs, call.signal);
            }
        }
    }
    async #attempt(address, method, path, call, limitMs) {
        const limit = new TimeLimit(Math.max(limitMs, 1), call.signal);
        try {
            const init = { method };
            if (call.body !== undefined) {
                init.body = JSON.stringify(call.body);
                init.headers = { "Content-Type": "application/json" };
            }
            const response = await this.#agents.send(address, path + queryOf(call.query ?? []), limit, init);
            const text = await received(address, limit, response.text());
            return { value: parse(address, text), headers: response.headers };
        }
        finally {
            limit.end();
        }
    }
}
function parse(address, text) {
    try {
        return JSON.parse(text);
    }
    catch {
        throw new AttemptFailed(`the response of ${address} is not JSON: ${JSON.stringify(text.slice(0, 80))}`);
    }
}
/** Converts the agent's error for a missing entry to `undefined`. */
async function undefinedIfAbsent(answer) {
    try {
        return await answer;
    }
    catch (error) {
        if (error instanceof Refused && error.code === "no_entry")
            return undefined;
        throw error;
    }
}
function pathOf(...parts) {
    for (const part of parts) {
        // A URL cannot contain them: `fetch` would request another path.
        if (/^\.{0,2}$/.test(part)) {
            throw new TidingsError(`${JSON.stringify(part)} cannot be a topic or a key of the state`);
        }
    }
    return `/v1/state/${parts.map(encodeURIComponent).join("/")}`;
}
function queryOf(parameters) {
    const query = new URLSearchParams();
    for (const [name, value] of parameters)
        if (value !== undefined)
            query.append(name, String(value));
    return query.size > 0 ? `?${query}` : "";
}
/** 128 random bits. Browsers have `crypto.randomUUID` only for pages that were loaded over TLS. */
function randomId() {
    const bytes = crypto.getRandomValues(new Uint8Array(16));
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
