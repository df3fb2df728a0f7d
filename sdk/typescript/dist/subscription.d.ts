import { type Agents } from "./agents.js";
import { Gone } from "./errors.js";
import type { Frame, Severity } from "./events.js";
export interface SubscriptionOptions {
    /** Continue after this index; 0 is the beginning. Default: only new events. */
    after?: number;
    /**
     * ID of the timeline that `after` belongs to, see {@link Subscription.timeline}. With it, the subscription also detects
     * that the timeline was reset while the program did not run.
     */
    timeline?: string;
    /** An expression that the events must match, such as `"Payload.size > 6"`. */
    filter?: string;
    /** Namespace of the events, or `"*"` for all. Default: that of the client. */
    namespace?: string;
    /** Only events of this severity or a higher one. */
    severity?: Severity;
    /** Each event gets a `Summary`. */
    summaries?: boolean;
    /** Ends the subscription, which then throws the signal's reason. */
    signal?: AbortSignal;
    /**
     * Called when frames are missing or the timeline was reset. The subscription then continues with the oldest frame that
     * exists. Without this function, it throws the error instead.
     */
    onGone?: (gone: Gone) => void;
    /** Called when a connection fails. The subscription connects again after the delay, without missing a frame. */
    onReconnecting?: (error: Error, delayMs: number) => void;
}
/** Frames of the timeline, across lost connections and agents. See {@link Client.subscribe}. */
export declare class Subscription<Of extends Frame<unknown> = Frame> implements AsyncIterableIterator<Of, undefined> {
    #private;
    /** Use {@link Client.subscribe}. */
    constructor(agents: Agents, topics: readonly string[], options: SubscriptionOptions);
    /**
     * All matching frames up to this index have been returned. With a filter that few events match, this is far beyond the
     * last frame. `undefined` before the first response to a subscription of new events.
     */
    get cursor(): number | undefined;
    /** ID of the timeline, once an agent has named it. */
    get timeline(): string | undefined;
    next(): Promise<IteratorResult<Of, undefined>>;
    /** Ends the subscription and closes its connection. Leaving a `for await` loop calls it. */
    return(): Promise<IteratorResult<Of, undefined>>;
    [Symbol.asyncIterator](): this;
}
