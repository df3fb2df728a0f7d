import { type Agents } from "./agents.js";
/** The parameters of a request. Those that are `undefined` are left out. */
export type Query = [name: string, value: string | number | true | undefined][];
export interface Answer<Value> {
    value: Value;
    headers: Headers;
}
export interface Call {
    query?: Query;
    body?: unknown;
    /** The request can be sent again although it may have been executed. */
    isRepeatable: boolean;
    /** How long the agent may work on the request, in addition to the usual time limits. */
    workMs?: number;
    /** Replaces `JSON.parse`. */
    parse?: (text: string) => unknown;
    signal?: AbortSignal;
}
/** Sends requests that have one response, and retries them. */
export declare class Calls {
    #private;
    /** How long a call retries. */
    readonly timeoutMs: number;
    constructor(agents: Agents, 
    /** How long a call retries. */
    timeoutMs: number);
    /** Sends a request until an agent executes it. */
    send<Value>(method: string, path: string, call: Call): Promise<Answer<Value>>;
}
