import { AttemptFailed } from "./errors.js";
import { type TimeLimit } from "./retries.js";
import { type TlsOptions } from "./tls.js";
/** The address of the agent on this machine. */
export declare const ADDRESS = "http://127.0.0.1:7480";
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
export declare class Agents {
    #private;
    constructor({ addresses, token, fetch, ...tls }: ConnectionOptions);
    get count(): number;
    /** The agent for the next request. */
    get current(): string;
    /** Selects the next agent, unless another request has done so already. */
    leave(address: string): void;
    /**
     * Warns once if no agent has responded for a moment, because a call can retry for very long. Also warns, at intervals,
     * while the archive is unavailable.
     */
    report(startedMs: number, failure: AttemptFailed): void;
    /**
     * Sends a request to an agent and waits for the head of the response. Throws {@link AttemptFailed} if that fails, or if
     * the response is an error after which the request may succeed later, and {@link Refused} after other errors.
     */
    send(address: string, path: string, limit: TimeLimit, init?: RequestInit): Promise<Response>;
}
/** Waits for a part of a response, and describes why it does not arrive. */
export declare function received<Part>(address: string, limit: TimeLimit, part: Promise<Part>): Promise<Part>;
