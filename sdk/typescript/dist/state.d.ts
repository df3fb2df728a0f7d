import type { Calls } from "./calls.js";
import type { Entry } from "./events.js";
import { type Moment } from "./times.js";
/** Options of calls that read the state. */
export interface ReadOptions {
    /** A namespace, or `"*"` for all in a list. Default: that of the client. */
    namespace?: string;
    /**
     * Reads the state at this index or time. If the history does not reach back that far, the call throws {@link Refused}
     * with the code `history_too_short`. Default: the current state.
     */
    at?: Moment;
    /** Each entry gets a `Summary`. */
    summaries?: boolean;
    signal?: AbortSignal;
}
/** Selects the entries of a list. */
export interface ListOptions extends ReadOptions {
    /** Only keys that begin with this text. */
    prefix?: string;
    /** An expression that the entries must match, such as `"Payload.port > 80"`. */
    filter?: string;
    /** How many entries the client requests at once. Default: 1,000. */
    perPage?: number;
    /**
     * Called with the number of entries of a page whose version at `at` has left the history. The list then continues
     * without them. Without this function, it throws {@link Refused} instead.
     */
    onUnknown?: (entries: number) => void;
}
export declare function getEntry<Value>(calls: Calls, topic: string, key: string, options: ReadOptions): Promise<Entry<Value> | undefined>;
export declare function listEntries<Value>(calls: Calls, topic: string, options: ListOptions): AsyncGenerator<Entry<Value>, void, undefined>;
/** Converts the agent's error for a missing entry to `undefined`. */
export declare function undefinedIfAbsent<Answer>(answer: Promise<Answer>): Promise<Answer | undefined>;
export declare function pathOf(...parts: string[]): string;
