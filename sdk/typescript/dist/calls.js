import { received } from "./agents.js";
import { AttemptFailed, Unavailable } from "./errors.js";
import { Delays, sleep, TimeLimit } from "./retries.js";
/**
 * How long the client waits for the response to a request before it tries again. An agent responds within 7 s even
 * without a leader. The time doubles after each round, so that a large request passes a slow network.
 */
const ATTEMPT_MS = 10_000;
/** Sends requests that have one response, and retries them. */
export class Calls {
    timeoutMs;
    #agents;
    constructor(agents, 
    /** How long a call retries. */
    timeoutMs) {
        this.timeoutMs = timeoutMs;
        this.#agents = agents;
    }
    /** Sends a request until an agent executes it. */
    async send(method, path, call) {
        const startedMs = performance.now();
        const { workMs = 0 } = call;
        const deadline = startedMs + this.timeoutMs + workMs;
        const delays = new Delays(this.#agents.count);
        // An agent that accepts a request and never responds must leave time to try again.
        const firstLimitMs = call.isRepeatable ? Math.min(this.timeoutMs / this.#agents.count, ATTEMPT_MS) : Infinity;
        let timeouts = 0;
        let misconfigured = 0;
        let reason;
        for (;;) {
            const address = this.#agents.current;
            const limitMs = workMs + firstLimitMs * 2 ** Math.floor(timeouts / this.#agents.count);
            try {
                return await this.#attempt(address, method, path, call, Math.min(limitMs, deadline - performance.now()));
            }
            catch (failure) {
                if (!(failure instanceof AttemptFailed))
                    throw failure;
                // The last attempt often has little time. Then the error before it is more useful.
                reason = failure.isTimeout && reason ? reason : failure;
                this.#agents.leave(address);
                timeouts += Number(failure.isTimeout);
                misconfigured += Number(failure.isMisconfigured);
                const isFinal = misconfigured >= this.#agents.count || !(call.isRepeatable || failure.isUnexecuted);
                const delayMs = delays.next(failure);
                if (isFinal)
                    throw failure;
                this.#agents.report(startedMs, failure);
                if (performance.now() + delayMs > deadline) {
                    throw new Unavailable(`no agent confirmed the request within ${(this.timeoutMs + workMs) / 1_000} s: ${reason.message}`);
                }
                await sleep(delayMs, call.signal);
            }
        }
    }
    async #attempt(address, method, path, call, limitMs) {
        const limit = new TimeLimit(Math.max(limitMs, 1), call.signal);
        try {
            const init = { method };
            if (call.body !== undefined) {
                init.body = JSON.stringify(call.body);
                init.headers = { "Content-Type": "application/json" };
            }
            const response = await this.#agents.send(address, path + queryOf(call.query ?? []), limit, init);
            const text = await received(address, limit, response.text());
            return { value: parse(address, text, call), headers: response.headers };
        }
        finally {
            limit.end();
        }
    }
}
function parse(address, text, call) {
    try {
        return (call.parse ?? JSON.parse)(text);
    }
    catch {
        throw new AttemptFailed(`the response of ${address} is not JSON: ${JSON.stringify(text.slice(0, 80))}`);
    }
}
function queryOf(parameters) {
    const query = new URLSearchParams();
    for (const [name, value] of parameters)
        if (value !== undefined)
            query.append(name, String(value));
    return query.size > 0 ? `?${query}` : "";
}
