import { type ConnectionOptions } from "./agents.js";
import { type Count, type CountOptions } from "./count.js";
import { type Diff, type DiffOptions } from "./diff.js";
import type { AnyEvents, Entry, Frame, KeyAndPayload, NameOf, NewEvent, Recorded, Selected, Selector, Summarized } from "./events.js";
import { History, type HistoryOptions } from "./history.js";
import { type ListOptions, type ReadOptions } from "./state.js";
import { Subscription, type SubscriptionOptions } from "./subscription.js";
export interface ClientOptions extends ConnectionOptions {
    /**
     * Namespace to publish to and to read, unless a call names another one. Default: the environment variable
     * `TIDINGS_NAMESPACE`, or that of the agent, which is `"default"`.
     */
    namespace?: string;
    /** How long a call retries, in milliseconds. Default: 30,000. Subscriptions retry without a limit. */
    timeoutMs?: number;
}
/** Options of calls that change an entry of the state. */
export interface ChangeOptions {
    /** Default: that of the client. */
    namespace?: string;
    /**
     * Changes the entry only if its `ModifyIndex` has this value; with 0 only if it does not exist. Otherwise the call
     * throws {@link Refused} with the code `cas_mismatch`.
     */
    compareAndSet?: number;
    /** Type of the event that reports the change. Default: `"EntryPut"` or `"EntryDeleted"`. */
    eventType?: string;
    signal?: AbortSignal;
}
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
export declare class Client<Events = AnyEvents> {
    #private;
    /** Throws {@link TidingsError} if an address is invalid. */
    constructor(options?: ClientOptions);
    /**
     * Publishes an event, and waits until it is stored on disk.
     *
     * Returns the event's index on the timeline, or `undefined` if an agent has stored the event but cannot reach a server
     * yet. Throws {@link Refused} or {@link Unavailable}.
     */
    publish<Topic extends NameOf<Events>, Type extends NameOf<Events[Topic]>>(topic: Topic, type: Type, ...[key, payload]: KeyAndPayload<Events[Topic][Type]>): Promise<number | undefined>;
    /** Publishes several events, which are recorded together under one index, or not at all. */
    publishAll(events: Iterable<NewEvent<Events>>, options?: {
        signal?: AbortSignal;
    }): Promise<number | undefined>;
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
    subscribe<Selectors extends Selector<Events> = never, Summaries extends boolean = false>(topics?: Selectors | readonly Selectors[], options?: SubscriptionOptions & {
        summaries?: Summaries;
    }): Subscription<Frame<Summarized<Recorded<Events, Selected<Events, Selectors>>, Summaries>>>;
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
    history<Selectors extends Selector<Events> = never, Summaries extends boolean = false>(topics?: Selectors | readonly Selectors[], options?: HistoryOptions<Summaries>): History<Summarized<Recorded<Events, Selected<Events, Selectors>>, Summaries>>;
    /** Counts exactly the events that {@link history} returns. A long count takes several requests. */
    count(topics?: Selector<Events> | readonly Selector<Events>[], options?: CountOptions): Promise<Count>;
    /** Compares two versions of an object; by default the last two that differ. */
    diff(topic: string, key: string, options?: DiffOptions): Promise<Diff>;
    /** Returns an entry of the state, or `undefined` if it does not exist. */
    stateGet<Value = Record<string, unknown>>(topic: string, key: string, options?: ReadOptions): Promise<Entry<Value> | undefined>;
    /**
     * Sets an entry of the state to a JSON object. Returns the index of the change.
     *
     * The client repeats the request only if no agent can have executed it. Otherwise the call throws
     * {@link Unavailable}: read the entry before you try again.
     */
    statePut(topic: string, key: string, payload: object, options?: ChangeOptions): Promise<number>;
    /** Deletes an entry of the state. Returns the index of the change, or `undefined` if the entry did not exist. */
    stateDelete(topic: string, key: string, options?: ChangeOptions): Promise<number | undefined>;
    /**
     * Returns the entries of a topic, sorted by namespace and key. Without `at`, an entry that changes meanwhile may be
     * missing or appear twice if the client needs several requests.
     */
    stateList<Value = Record<string, unknown>>(topic: string, options?: ListOptions): AsyncGenerator<Entry<Value>, void, undefined>;
}
