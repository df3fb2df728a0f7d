import type { Calls } from "./calls.js";
import type { Recorded } from "./events.js";
import { type Selection } from "./question.js";
export interface HistoryOptions<Summaries extends boolean = boolean> extends Selection {
    /** At most this many events. */
    limit?: number;
    /** Begin with the newest event instead of the oldest. */
    newestFirst?: boolean;
    /** Each event gets a `Summary`. */
    summaries?: Summaries;
}
/** Past events, which are requested as the iteration proceeds. See {@link Client.history}. */
export declare class History<Event = Recorded> implements AsyncIterableIterator<Event, undefined> {
    #private;
    /** Use {@link Client.history}. */
    constructor(calls: Calls, topics: string | readonly string[], options: HistoryOptions);
    /** After an iteration without events: why the filter could not be evaluated, if that was the case. */
    get notice(): string | undefined;
    next(): Promise<IteratorResult<Event, undefined>>;
    return(): Promise<IteratorResult<Event, undefined>>;
    [Symbol.asyncIterator](): this;
}
