import type { Answer, Call, Calls, Query } from "./calls.js";
import type { Severity } from "./events.js";
import type { Time } from "./times.js";
/** Selects past events. */
export interface Selection {
    /** Only events at or after this time. */
    since?: Time;
    /** Only events before this time. */
    until?: Time;
    /** Words that the events must have, such as `"word:OOM -sample"`. */
    search?: string;
    /** An expression that the events must match, such as `"Payload.size > 6"`. */
    filter?: string;
    /** Only events of this severity or a higher one. */
    severity?: Severity;
    /** Namespace of the events, or `"*"` for all. Default: that of the client. */
    namespace?: string;
    signal?: AbortSignal;
}
/** What a page of the history and a part of a count have in common. */
export interface Page {
    Oldest: number;
    Newest: number;
    From: number;
    To: number;
    More: boolean;
    Notice?: string;
}
/** The parameters for a selection, without its times. */
export declare function selectionParameters(topics: string | readonly string[], selection: Selection): Query;
export declare function repeated(name: string, values: string | readonly string[]): Query;
/** Sends the requests of one question. Checks that all responses are about the same history. */
export declare class Question {
    #private;
    /** What an agent of an earlier version cannot do. */
    readonly action: string;
    /** The newest frame at the time of the first page. The answer ends there, even if more events arrive. */
    newest: number;
    constructor(calls: Calls, 
    /** What an agent of an earlier version cannot do. */
    action: string, path: string, call: Omit<Call, "isRepeatable">);
    /** Sends one request. `further` parameters replace those of the question. */
    ask<Value>(further?: Record<string, string | number | undefined>): Promise<Answer<Value>>;
    /** Requests a page of the history, or a part of a count. */
    page<Content>(further: Record<string, number | undefined>): Promise<Page & Content>;
}
