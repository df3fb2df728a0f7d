import { Agents, type ConnectionOptions, received } from "./agents.js";
import { variable } from "./environment.js";
import { AttemptFailed, Refused, TidingsError, Unavailable } from "./errors.js";
import type {
  AnyEvents,
  Entry,
  Frame,
  KeyAndPayload,
  NameOf,
  NewEvent,
  Recorded,
  Selected,
  Selector,
} from "./events.js";
import { Delays, sleep, TimeLimit } from "./retries.js";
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

/** Options of calls that read the state. */
export interface ReadOptions {
  /** A namespace, or `"*"` for all in a list. Default: that of the client. */
  namespace?: string;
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

interface Call {
  query?: [name: string, value: string | number | undefined][];
  body?: unknown;
  /** The request can be sent again although it may have been executed. */
  isRepeatable: boolean;
  signal?: AbortSignal;
}

/**
 * How long the client waits for the response to a request before it tries again. An agent responds within 7 s even
 * without a leader. The time doubles after each round, so that a large request passes a slow network.
 */
const ATTEMPT_MS = 10_000;

/** Entries of the state that a list requests at once. */
const ENTRIES_PER_PAGE = 1_000;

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
export class Client<Events = AnyEvents> {
  readonly #agents: Agents;
  readonly #namespace: string | undefined;
  readonly #timeoutMs: number;

  /** Throws {@link TidingsError} if an address is invalid. */
  constructor(options: ClientOptions = {}) {
    this.#agents = new Agents(options);
    this.#namespace = options.namespace ?? variable("TIDINGS_NAMESPACE");
    this.#timeoutMs = options.timeoutMs ?? 30_000;
  }

  /**
   * Publishes an event, and waits until it is stored on disk.
   *
   * Returns the event's index on the timeline, or `undefined` if an agent has stored the event but cannot reach a server
   * yet. Throws {@link Refused} or {@link Unavailable}.
   */
  async publish<Topic extends NameOf<Events>, Type extends NameOf<Events[Topic]>>(
    topic: Topic,
    type: Type,
    ...[key, payload]: KeyAndPayload<Events[Topic][Type]>
  ): Promise<number | undefined> {
    return this.publishAll([{ Topic: topic, Type: type, Key: key, Payload: payload } as unknown as NewEvent<Events>]);
  }

  /** Publishes several events, which are recorded together under one index, or not at all. */
  async publishAll(
    events: Iterable<NewEvent<Events>>,
    options: { signal?: AbortSignal } = {},
  ): Promise<number | undefined> {
    const complete = Array.from(events as Iterable<NewEvent>, (event) => ({
      ...event,
      Namespace: event.Namespace ?? this.#namespace,
      // By its ID, the agent recognizes an event that is sent again.
      Id: event.Id ?? randomId(),
    }));
    const { value } = await this.#call<{ Index?: number }>("POST", "/v1/events", {
      body: { Events: complete },
      isRepeatable: true,
      signal: options.signal,
    });
    return value.Index;
  }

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
   * the timeline no longer contains the next frames, and {@link Refused} if a parameter is invalid.
   *
   * @param topics one or several topics such as `"Backup"`, or `"Backup:orders"` for one key of the topic; default: all
   */
  subscribe<Selectors extends Selector<Events> = never>(
    topics: Selectors | readonly Selectors[] = [],
    options: SubscriptionOptions = {},
  ): Subscription<Frame<Recorded<Events, Selected<Events, Selectors>>>> {
    const selected = typeof topics === "string" ? [topics] : topics;
    return new Subscription(this.#agents, selected, { namespace: this.#namespace, ...options });
  }

  /** Returns an entry of the state, or `undefined` if it does not exist. */
  async stateGet<Value = Record<string, unknown>>(
    topic: string,
    key: string,
    { namespace = this.#namespace, signal }: ReadOptions = {},
  ): Promise<Entry<Value> | undefined> {
    const query: Call["query"] = [["namespace", namespace]];
    const entry = this.#call<Entry<Value>>("GET", pathOf(topic, key), { query, isRepeatable: true, signal });
    return (await undefinedIfAbsent(entry))?.value;
  }

  /**
   * Sets an entry of the state to a JSON object. Returns the index of the change.
   *
   * The client repeats the request only if no agent can have executed it. Otherwise the call throws
   * {@link Unavailable}: read the entry before you try again.
   */
  async statePut(topic: string, key: string, payload: object, options: ChangeOptions = {}): Promise<number> {
    return (await this.#change("PUT", topic, key, options, payload)).value.Index;
  }

  /** Deletes an entry of the state. Returns the index of the change, or `undefined` if the entry did not exist. */
  async stateDelete(topic: string, key: string, options: ChangeOptions = {}): Promise<number | undefined> {
    return (await undefinedIfAbsent(this.#change("DELETE", topic, key, options)))?.value.Index;
  }

  /**
   * Returns the entries of a topic, sorted by namespace and key. An entry that changes meanwhile may be missing or appear
   * twice if the client needs several requests.
   */
  async *stateList<Value = Record<string, unknown>>(
    topic: string,
    { namespace = this.#namespace, prefix, filter, perPage = ENTRIES_PER_PAGE, signal }: ListOptions = {},
  ): AsyncGenerator<Entry<Value>, void, undefined> {
    let token: string | undefined;
    do {
      const query: Call["query"] = [
        ["namespace", namespace],
        ["prefix", prefix],
        ["filter", filter],
        ["per_page", perPage],
        ["next_token", token],
      ];
      const page = await this.#call<Entry<Value>[]>("GET", pathOf(topic), { query, isRepeatable: true, signal });
      yield* page.value;
      token = page.headers.get("X-Nomad-NextToken") || undefined;
    } while (token);
  }

  #change(method: string, topic: string, key: string, options: ChangeOptions, body?: object) {
    const query: Call["query"] = [
      ["namespace", options.namespace ?? this.#namespace],
      ["cas", options.compareAndSet],
      ["type", options.eventType],
    ];
    const call = { query, body, isRepeatable: false, signal: options.signal };
    return this.#call<{ Index: number }>(method, pathOf(topic, key), call);
  }

  /** Sends a request until an agent executes it. */
  async #call<Value>(method: string, path: string, call: Call): Promise<{ value: Value; headers: Headers }> {
    const startedMs = performance.now();
    const deadline = startedMs + this.#timeoutMs;
    const delays = new Delays(this.#agents.count);
    // An agent that accepts a request and never responds must leave time to try again.
    const firstLimitMs = call.isRepeatable ? Math.min(this.#timeoutMs / this.#agents.count, ATTEMPT_MS) : Infinity;
    let timeouts = 0;
    let misconfigured = 0;
    let reason: AttemptFailed | undefined;
    for (;;) {
      const address = this.#agents.current;
      const limitMs = firstLimitMs * 2 ** Math.floor(timeouts / this.#agents.count);
      try {
        return await this.#attempt(address, method, path, call, Math.min(limitMs, deadline - performance.now()));
      } catch (failure) {
        if (!(failure instanceof AttemptFailed)) throw failure;
        // The last attempt often has little time. Then the error before it is more useful.
        reason = failure.isTimeout && reason ? reason : failure;
        this.#agents.leave(address);
        timeouts += Number(failure.isTimeout);
        misconfigured += Number(failure.isMisconfigured);
        const isFinal = misconfigured >= this.#agents.count || !(call.isRepeatable || failure.isUnexecuted);
        const delayMs = delays.next(failure);
        if (isFinal) throw failure;
        this.#agents.report(startedMs, failure);
        if (performance.now() + delayMs > deadline) {
          throw new Unavailable(
            `no agent confirmed the request within ${this.#timeoutMs / 1_000} s: ${reason.message}`,
          );
        }
        await sleep(delayMs, call.signal);
      }
    }
  }

  async #attempt<Value>(address: string, method: string, path: string, call: Call, limitMs: number) {
    const limit = new TimeLimit(Math.max(limitMs, 1), call.signal);
    try {
      const init: RequestInit = { method };
      if (call.body !== undefined) {
        init.body = JSON.stringify(call.body);
        init.headers = { "Content-Type": "application/json" };
      }
      const response = await this.#agents.send(address, path + queryOf(call.query ?? []), limit, init);
      const text = await received(address, limit, response.text());
      return { value: parse<Value>(address, text), headers: response.headers };
    } finally {
      limit.end();
    }
  }
}

function parse<Value>(address: string, text: string): Value {
  try {
    return JSON.parse(text) as Value;
  } catch {
    throw new AttemptFailed(`the response of ${address} is not JSON: ${JSON.stringify(text.slice(0, 80))}`);
  }
}

/** Converts the agent's error for a missing entry to `undefined`. */
async function undefinedIfAbsent<Answer>(answer: Promise<Answer>): Promise<Answer | undefined> {
  try {
    return await answer;
  } catch (error) {
    if (error instanceof Refused && error.code === "no_entry") return undefined;
    throw error;
  }
}

function pathOf(...parts: string[]): string {
  for (const part of parts) {
    // A URL cannot contain them: `fetch` would request another path.
    if (/^\.{0,2}$/.test(part)) {
      throw new TidingsError(`${JSON.stringify(part)} cannot be a topic or a key of the state`);
    }
  }
  return `/v1/state/${parts.map(encodeURIComponent).join("/")}`;
}

function queryOf(parameters: NonNullable<Call["query"]>): string {
  const query = new URLSearchParams();
  for (const [name, value] of parameters) if (value !== undefined) query.append(name, String(value));
  return query.size > 0 ? `?${query}` : "";
}

/** 128 random bits. Browsers have `crypto.randomUUID` only for pages that were loaded over TLS. */
function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
