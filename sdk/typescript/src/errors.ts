/** Base class of the errors of this package. An error that has no other class reports an invalid configuration. */
export class TidingsError extends Error {
  override name = "TidingsError";
}

/**
 * The agent rejected an event or a parameter as invalid, or an object of its archive is missing or damaged. A retry would
 * fail again.
 */
export class Refused extends TidingsError {
  override name = "Refused";
  readonly #headers: Headers;

  constructor(
    /** Identifies the kind of error, and does not change between versions. */
    readonly code: string,
    message: string,
    /** Further facts, such as the `ModifyIndex` of the entry after `cas_mismatch`. */
    readonly details: Record<string, unknown> = {},
    headers: Headers = new Headers(),
  ) {
    super(message);
    this.#headers = headers;
  }

  /** The headers of the agent's response. */
  get headers(): Headers {
    return this.#headers;
  }
}

/** The error for an agent that would give a wrong answer, because it ignores parameters that it does not know. */
export function tooOld(action: string): Refused {
  return new Refused("server_too_old", `the agent is too old to ${action}: upgrade the servers and relays`);
}

/** No agent confirmed the request in time. It may have been executed nevertheless. */
export class Unavailable extends TidingsError {
  override name = "Unavailable";
}

/** One attempt failed, and a further one may succeed. */
export class AttemptFailed extends Unavailable {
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

  constructor(
    message: string,
    {
      isUnexecuted = false,
      isMisconfigured = false,
      isTimeout = false,
      isArchiveUnavailable = false,
      retryAfterMs = 0,
    } = {},
  ) {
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
  override name = "Gone";

  constructor(
    message: string,
    /**
     * `"gap"`: the timeline no longer contains the next frames. `"reset"`: the agent has another timeline than before,
     * so the indexes and everything else that the program knows of the previous one are invalid.
     */
    readonly reason: "gap" | "reset",
    /** A subscription can continue after this index. */
    readonly after: number,
  ) {
    super(message);
  }
}
