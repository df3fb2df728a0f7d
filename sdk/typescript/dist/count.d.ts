import type { Calls } from "./calls.js";
import { type Selection } from "./question.js";
export interface CountOptions extends Selection {
    /** Fields to group by, such as `["type", "node", "Payload.Allocation.JobID"]`. */
    by?: string | readonly string[];
    /** Also count in steps of this length, such as `"1h"`. One of them begins at local midnight. */
    step?: string;
    /** Only this many groups, the largest ones. */
    top?: number;
    /** Called about once a second with the part that is done, from 0 to 1. */
    onProgress?: (done: number) => void;
}
/** `null` if the events do not have the field. Integers that a `number` would round are a `bigint`. */
export type GroupValue = string | number | bigint | boolean | null;
/** The events that have the same values. */
export interface Group {
    /** One for each field of `by`. */
    Values: GroupValue[];
    Count: number;
    /** With `step`: the steps that have events, the oldest first. `Time` is when a step begins, as RFC 3339 in UTC. */
    Steps: {
        Time: string;
        Count: number;
    }[];
}
/** The exact number of events. */
export interface Count {
    Total: number;
    /** The largest first. */
    Groups: Group[];
    /** The number of events in the groups beyond `top`. */
    Other: number;
    /** If nothing matched: why the filter could not be evaluated, if that was the case. */
    Notice?: string;
}
export declare function count(calls: Calls, topics: string | readonly string[], options: CountOptions): Promise<Count>;
