/** Base class of the errors of this package. An error that has no other class reports an invalid configuration. */
export declare class TidingsError extends Error {
    name: string;
}
/**
 * The agent rejected an event or a parameter as invalid, or an object of its archive is missing or damaged. A retry would
 * fail again.
 */
export declare class Refused extends TidingsError {
    #private;
    /** Identifies the kind of error, and does not change between versions. */
    readonly code: string;
    /** Further facts, such as the `ModifyIndex` of the entry after `cas_mismatch`. */
    readonly details: Record<string, unknown>;
    name: string;
    constructor(
    /** Identifies the kind of error, and does not change between versions. */
    code: string, message: string, 
    /** Further facts, such as the `ModifyIndex` of the entry after `cas_mismatch`. */
    details?: Record<string, unknown>, headers?: Headers);
    /** The headers of the agent's response. */
    get headers(): Headers;
}
/** The error for an agent that would give a wrong answer, because it ignores parameters that it does not know. */
export declare function tooOld(action: string): Refused;
/** No agent confirmed the request in time. It may have been executed nevertheless. */
export declare class Unavailable extends TidingsError {
    name: string;
}
/** One attempt failed, and a further one may succeed. */
export declare class AttemptFailed extends Unavailable {
    /** The agent certainly did not execute the request. */
    readonly isUnexecuted: boolean;
    /** Every further attempt fails too, unless the configuration changes. */
    readonly isMisconfigured: boolean;
    /** The agent did not respond in time. */
    readonly isTimeout: boolean;
    /** The agent cannot read an object of its archive now. */
    readonly isArchiveUnavailable: boolean;
    /** How long the agent asks to wait. */
    readonly retryAfterMs: number;
    constructor(message: string, { isUnexecuted, isMisconfigured, isTimeout, isArchiveUnavailable, retryAfterMs, }?: {
        isArchiveUnavailable?: boolean | undefined;
        isMisconfigured?: boolean | undefined;
        isTimeout?: boolean | undefined;
        isUnexecuted?: boolean | undefined;
        retryAfterMs?: number | undefined;
    });
}
/** A subscription or a question cannot continue at its position. */
export declare class Gone extends TidingsError {
    /**
     * `"gap"`: the timeline no longer contains the next frames. `"reset"`: the agent has another timeline than before,
     * so the indexes and everything else that the program knows of the previous one are invalid.
     */
    readonly reason: "gap" | "reset";
    /** A subscription can continue after this index. */
    readonly after: number;
    name: string;
    constructor(message: string, 
    /**
     * `"gap"`: the timeline no longer contains the next frames. `"reset"`: the agent has another timeline than before,
     * so the indexes and everything else that the program knows of the previous one are invalid.
     */
    reason: "gap" | "reset", 
    /** A subscription can continue after this index. */
    after: number);
}
