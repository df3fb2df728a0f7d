import type { Query } from "./calls.js";
/** A `Date`, or a time as people type it, in the local time zone: `"2h"`, `"today"`, `"14:30"`, `"2026-12-25 14:30"`. */
export type Time = Date | string;
/** A time, or the index of a frame. */
export type Moment = Time | number;
/**
 * The parameters for these moments. The server interprets typed times, so that they mean the same in every client. With
 * `now`, `2h` is the same time in each request of one question.
 */
export declare function timeParameters(moments: Record<string, Moment | undefined>): Query;
