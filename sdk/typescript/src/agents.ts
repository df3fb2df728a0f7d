import { pageOrigin, variable } from "./environment.js";
import { AttemptFailed, Refused, TidingsError } from "./errors.js";
import { checkedToken, tokenFromEnvironment } from "./files.js";
import { retryAfterMs, type TimeLimit } from "./retries.js";
import { fetchWithCertificates, type TlsOptions } from "./tls.js";

/** The address of the agent on this machine. */
export const ADDRESS = "http://127.0.0.1:7480";

/** After this time without an agent, a warning says so. */
const WARNING_DELAY_MS = 500;

/** Shortest time between two warnings that the archive is unavailable. */
const ARCHIVE_WARNING_INTERVAL_MS = 60_000;

/** Besides the server errors, the statuses after which the same request may succeed later. */
const TRANSIENT_STATUSES = [408, 425, 429];

/** Codes of 503 after which a request may have been executed. With any other code, an agent says that it was not. */
const UNKNOWN_OUTCOME_CODES = ["change_unfinished", "outcome_unknown"];

/** Codes of other server errors by which an agent says that it did not execute the request, and may do so later. */
const UNEXECUTED_CODES = ["disk_full", "spool_full"];

/** Codes of Node.js for connections that were never established. */
const UNCONNECTED_CODES = [
  "EAI_AGAIN",
  "ECONNREFUSED",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "ENOTFOUND",
  "UND_ERR_CONNECT_TIMEOUT",
];

export interface ConnectionOptions extends TlsOptions {
  /**
   * One or several agents of one cluster, such as `"https://s1.example:7480"`. Default: the environment variable
   * `TIDINGS_ADDR`, separated by commas; in a browser the origin of the page; otherwise the agent on this machine.
   */
  addresses?: string | readonly string[];
  /**
   * Authenticates the client. A function is called before each request. Default: the environment variable
   * `TIDINGS_TOKEN`, or the content of the file in `TIDINGS_TOKEN_FILE`, which is read before each request.
   */
  token?: string | (() => string | Promise<string>);
  /** Replaces the `fetch` of the platform and the options for certificates, for example to use a proxy. */
  fetch?: typeof fetch;
}

/** The agents of one cluster. The client uses the same one until a request fails. */
export class Agents {
  readonly #addresses: string[];
  readonly #token: string | (() => string | undefined | Promise<string>);
  readonly #fetch: typeof fetch | undefined;
  #current = 0;
  #isAgentKnown = false;
  #hasWarned = false;
  #nextArchiveWarningMs = 0;

  constructor({ addresses = [], token, fetch, ...tls }: ConnectionOptions) {
    const given = typeof addresses === "string" ? addresses.split(",") : addresses;
    const found = given.length > 0 ? given : (variable("TIDINGS_ADDR")?.split(",") ?? [pageOrigin() ?? ADDRESS]);
    this.#addresses = found.map(parseAddress);
    this.#token = token ?? tokenFromEnvironment();
    const isTls = this.#addresses.some((address) => address.startsWith("https:"));
    this.#fetch = fetch ?? (isTls ? fetchWithCertificates(tls) : undefined);
  }

  get count(): number {
    return this.#addresses.length;
  }

  /** The agent for the next request. */
  get current(): string {
    return this.#addresses[this.#current]!;
  }

  /** Selects the next agent, unless another request has done so already. */
  leave(address: string): void {
    if (address === this.current) this.#current = (this.#current + 1) % this.count;
  }

  /**
   * Warns once if no agent has responded for a moment, because a call can retry for very long. Also warns, at intervals,
   * while the archive is unavailable.
   */
  report(startedMs: number, failure: AttemptFailed): void {
    if (failure.isArchiveUnavailable && performance.now() >= this.#nextArchiveWarningMs) {
      this.#nextArchiveWarningMs = performance.now() + ARCHIVE_WARNING_INTERVAL_MS;
      console.warn(`tidings: ${failure.message}; still trying`);
    }
    if (this.#isAgentKnown || this.#hasWarned || performance.now() - startedMs < WARNING_DELAY_MS) return;
    this.#hasWarned = true;
    console.warn(`tidings: ${failure.message}; still trying. TIDINGS_ADDR selects another agent`);
  }

  /**
   * Sends a request to an agent and waits for the head of the response. Throws {@link AttemptFailed} if that fails, or if
   * the response is an error after which the request may succeed later, and {@link Refused} after other errors.
   */
  async send(address: string, path: string, limit: TimeLimit, init: RequestInit = {}): Promise<Response> {
    const headers = new Headers(init.headers);
    const token = await (typeof this.#token === "function" ? this.#token() : this.#token);
    const secret = checkedToken(token?.trim() ?? "", "the option token or TIDINGS_TOKEN");
    if (secret) headers.set("Authorization", `Bearer ${secret}`);
    // Browsers reject a call of `fetch` as a method of another object.
    const fetch = this.#fetch ?? globalThis.fetch;
    const response = await received(address, limit, fetch(address + path, { ...init, headers, signal: limit.signal }));
    this.#isAgentKnown = true;
    if (response.ok) return response;
    throw errorOf(response, await received(address, limit, response.text()));
  }
}

/** Waits for a part of a response, and describes why it does not arrive. */
export async function received<Part>(address: string, limit: TimeLimit, part: Promise<Part>): Promise<Part> {
  try {
    return await part;
  } catch (error) {
    limit.caller?.throwIfAborted();
    if (limit.signal.aborted) {
      throw new AttemptFailed(`${address} has sent nothing for ${(limit.limitMs / 1_000).toFixed(1)} s`, {
        isTimeout: true,
      });
    }
    throw connectionError(address, error as Error);
  }
}

/** Describes a failed connection, and what to do about it. Browsers do not reveal the reason. */
function connectionError(address: string, error: Error): AttemptFailed {
  const cause = error.cause as { code?: string; message?: string } | undefined;
  const code = cause?.code ?? "";
  const problem = `cannot reach ${address}: ${cause?.message || code || error.message}`;
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    return new AttemptFailed(
      `${problem}; use a name of the certificate in the address, or set TIDINGS_TLS_SERVER_NAME to it`,
      { isMisconfigured: true },
    );
  }
  if (/CERT|SIGNATURE/.test(code)) {
    const remedy = "set TIDINGS_CACERT to the file with the CA certificate of the cluster";
    return new AttemptFailed(`${problem}; ${remedy}`, { isMisconfigured: true });
  }
  if (/^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)/.test(code)) {
    return new AttemptFailed(`${problem}; the agent does not use TLS: use http:// in its address`);
  }
  if (code === "ECONNREFUSED") {
    return new AttemptFailed(`${problem}; is an agent running there?`, { isUnexecuted: true });
  }
  const origin = pageOrigin();
  if (origin && origin !== new URL(address).origin) {
    const rule = `pages of ${origin} can read from this agent only if its http.cors_origins has their origin`;
    return new AttemptFailed(`${problem}; ${rule}, and cannot write`);
  }
  return new AttemptFailed(problem, { isUnexecuted: UNCONNECTED_CODES.includes(code) });
}

/** Parses an error response, which is JSON or, from a proxy, another text. */
function errorOf(response: Response, text: string): AttemptFailed | Refused {
  const { status, headers } = response;
  let code = String(status);
  let message = text.trim() || response.statusText;
  let details = {};
  try {
    const { Error: error } = JSON.parse(text) as { Error: { Code?: string; Message?: string } };
    ({ Code: code = code, Message: message = message, ...details } = error);
  } catch {
    // The text is the message.
  }
  const isFinal = (status < 500 && !TRANSIENT_STATUSES.includes(status)) || code === "archive_damaged";
  if (isFinal) return new Refused(code, message, details, headers);
  // The 503 of a proxy has no code, and says nothing about the agent.
  const isDeclined = status === 503 && code !== "503" && !UNKNOWN_OUTCOME_CODES.includes(code);
  const isUnexecuted = status < 500 || isDeclined || UNEXECUTED_CODES.includes(code);
  return new AttemptFailed(`${message} (${code})`, {
    isUnexecuted,
    isArchiveUnavailable: code === "archive_unavailable",
    retryAfterMs: retryAfterMs(headers),
  });
}

/** Returns an address without the slash at its end. */
function parseAddress(given: string): string {
  const text = given.trim();
  try {
    const url = new URL(text.includes("://") ? text : `http://${text}`);
    const isPlain = !url.username && !url.password && !url.search && !url.hash;
    if (isPlain && /^https?:$/.test(url.protocol)) return url.href.replace(/\/+$/, "");
  } catch {
    // Not a URL.
  }
  // The address may contain a password.
  const shown = text.replace(/^(.*:\/\/)?.*@/, "$1…@").replace(/\?.*/, "?…");
  throw new TidingsError(`${JSON.stringify(shown)} is not the address of an agent: use http://HOST:PORT`);
}
