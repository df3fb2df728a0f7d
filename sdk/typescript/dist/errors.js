/** Base class of the errors of this package. An error that has no other class reports an invalid configuration. */
export class TidingsError extends Error {
    name = "TidingsError";
}
/**
 * The agent rejected an event or a parameter as invalid, or an object of its archive is missing or damaged. A retry would
 * fail again.
 */
export class Refused extends TidingsError {
    code;
    details;
    name = "Refused";
    #headers;
    constructor(
    /** Identifies the kind of error, and does not change between versions. */
    code, message, 
    /** Further facts, such as the `ModifyIndex` of the entry after `cas_mismatch`. */
    details = {}, headers = new Headers()) {
        super(message);
        this.code = code;
        this.details = details;
        this.#headers = headers;
    }
    /** The headers of the agent's response. */
    get headers() {
        return this.#headers;
    }
}
/** The error for an agent that would give a wrong answer, because it ignores parameters that it does not know. */
export function tooOld(action) {
    return new Refused("server_too_old", `the agent is too old to ${action}: upgrade the servers and relays`);
}
/** No agent confirmed the request in time. It may have been executed nevertheless. */
export class Unavailable extends TidingsError {
    name = "Unavailable";
}
/** One attempt failed, and a further one may succeed. */
export class AttemptFailed extends Unavailable {
    /** The agent certainly did not execute the request. */
    isUnexecuted;
    /** Every further attempt fails too, unless the configuration changes. */
    isMisconfigured;
    /** The agent did not respond in time. */
    isTimeout;
    /** The agent cannot read an object of its archive now. */
    isArchiveUnavailable;
    /** How long the agent asks to wait. */
    retryAfterMs;
    constructor(message, { isUnexecuted = false, isMisconfigured = false, isTimeout = false, isArchiveUnavailable = false, retryAfterMs = 0, } = {}) {
        super(message);
        this.isUnexecuted = isUnexecuted;
        this.isMisconfigured = isMisconfigured;
        this.isTimeout = isTimeout;
        this.isArchiveUnavailable = isArchiveUnavailable;
        this.retryAfterMs = retryAfterMs;
    }
}
/** A subscription or a question cannot continue at its position. */
export class Gone extends TidingsError {
    reason;
    after;
    name = "Gone";
    constructor(message, 
    /**
     * `"gap"`: the timeline no longer contains the next frames. `"reset"`: the agent has another timeline than before,
     * so the indexes and everything else that the program knows of the previous one are invalid.
     */
    reason, 
    /** A subscription can continue after this index. */
    after) {
        super(message);
        this.reason = reason;
        this.after = after;
    }
}
