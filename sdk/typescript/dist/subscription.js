import { received } from "./agents.js";
import { AttemptFailed, Gone, Refused, tooOld } from "./errors.js";
import { Delays, sleep, TimeLimit } from "./retries.js";
/**
 * Interval at which the agent writes to a stream without events. After two and a half intervals of silence, the client
 * connects to another agent.
 */
const HEARTBEAT_MS = 10_000;
/** Longest line of a stream, in characters. Agents accept transactions of 4 MiB by default. */
const LINE_LENGTH_MAX = 256 * 1024 * 1024;
/** Frames of the timeline, across lost connections and agents. See {@link Client.subscribe}. */
export class Subscription {
    #agents;
    #query;
    #options;
    #closing = new AbortController();
    #frames;
    #cursor;
    #timeline;
    /** Agents in succession that have another timeline than before. */
    #strangers = 0;
    /** Use {@link Client.subscribe}. */
    constructor(agents, topics, options) {
        this.#agents = agents;
        this.#options = options;
        this.#cursor = options.after;
        this.#timeline = options.timeline;
        this.#query = topics.map((topic) => ["topic", topic]);
        for (const name of ["filter", "namespace"]) {
            if (options[name])
                this.#query.push([name, options[name]]);
        }
        if (options.severity && options.severity !== "info")
            this.#query.push(["severity", options.severity]);
        if (options.summaries)
            this.#query.push(["summary", "true"]);
        // Otherwise the agent would skip frames that expire before this client reads them.
        this.#query.push(["progress", "true"], ["strict", "true"], ["heartbeat", `${HEARTBEAT_MS}ms`]);
        this.#frames = this.#follow();
    }
    /**
     * All matching frames up to this index have been returned. With a filter that few events match, this is far beyond the
     * last frame. `undefined` before the first response to a subscription of new events.
     */
    get cursor() {
        return this.#cursor;
    }
    /** ID of the timeline, once an agent has named it. */
    get timeline() {
        return this.#timeline;
    }
    next() {
        return this.#frames.next();
    }
    /** Ends the subscription and closes its connection. Leaving a `for await` loop calls it. */
    return() {
        this.#closing.abort();
        return this.#frames.return(undefined);
    }
    [Symbol.asyncIterator]() {
        return this;
    }
    async *#follow() {
        const { signal, onGone, onReconnecting } = this.#options;
        const end = () => this.#closing.abort();
        signal?.addEventListener("abort", end, { once: true });
        let delays = new Delays(this.#agents.count);
        let misconfigured = 0;
        const startedMs = performance.now();
        try {
            while (!this.#closing.signal.aborted && !signal?.aborted) {
                const address = this.#agents.current;
                const limit = new TimeLimit(2.5 * HEARTBEAT_MS, this.#closing.signal);
                try {
                    const response = await this.#open(address, limit);
                    misconfigured = Number.NEGATIVE_INFINITY;
                    for await (const lines of linesOf(address, response, limit)) {
                        for (const line of lines) {
                            const frame = parseFrame(address, line);
                            // The first heartbeat can be without an index.
                            if (frame.Index === undefined || frame.Index <= (this.#cursor ?? -1))
                                continue;
                            this.#cursor = frame.Index;
                            this.#strangers = 0;
                            delays = new Delays(this.#agents.count);
                            // A heartbeat has no events. Its index is how far the agent has searched the timeline.
                            if (frame.Events.length > 0)
                                yield frame;
                        }
                    }
                    throw new AttemptFailed(`${address} ended the stream`);
                }
                catch (error) {
                    if (this.#closing.signal.aborted)
                        break;
                    if (error instanceof Gone && onGone) {
                        this.#cursor = error.after;
                        onGone(error);
                        continue;
                    }
                    if (!(error instanceof AttemptFailed))
                        throw error;
                    // Only a subscription that could not begin ends because of its configuration.
                    misconfigured += Number(error.isMisconfigured);
                    if (misconfigured >= this.#agents.count)
                        throw error;
                    this.#agents.leave(address);
                    const delayMs = delays.next(error);
                    if (onReconnecting)
                        onReconnecting(error, delayMs);
                    else
                        this.#agents.report(startedMs, error);
                    await sleep(delayMs, this.#closing.signal).catch(() => { });
                }
                finally {
                    limit.end();
                }
            }
            signal?.throwIfAborted();
            return undefined;
        }
        finally {
            signal?.removeEventListener("abort", end);
        }
    }
    /** Opens a stream at the cursor. Throws {@link Gone} if the agent does not have this position. */
    async #open(address, limit) {
        const wanted = (this.#cursor ?? 0) + 1;
        let response;
        try {
            response = await this.#request(address, limit, this.#position());
        }
        catch (error) {
            if (!(error instanceof Refused))
                throw error;
            if (error.code === "index_gone") {
                const oldest = Number(error.details.Oldest) || wanted + 1;
                throw new Gone(`the frames from ${wanted} to ${oldest - 1} have expired`, "gap", oldest - 1);
            }
            if (error.code !== "index_ahead")
                throw error;
            // The error does not name the agent's timeline, but another response does.
            const found = timelineOf(await this.#request(address, limit, ["from", "now"]));
            if (this.#timeline && found === this.#timeline) {
                throw new AttemptFailed(`${address} does not have the frame ${wanted} yet`);
            }
            this.#checkTimeline(address, found);
            throw new Gone(`${error.message}; so the index is of another timeline`, "reset", 0);
        }
        // An agent confirms these parameters in headers. One of an earlier version ignores them.
        for (const [name] of this.#query) {
            const isConfirmed = !["severity", "summary"].includes(name) || response.headers.has(`X-Tidings-${name}`);
            if (!isConfirmed)
                throw tooOld(`apply ${name} to a stream`);
        }
        this.#checkTimeline(address, timelineOf(response));
        return response;
    }
    #position() {
        if (this.#cursor === undefined)
            return ["from", "now"];
        return this.#cursor === 0 ? ["from", "beginning"] : ["index", String(this.#cursor + 1)];
    }
    #request(address, limit, position) {
        return this.#agents.send(address, `/v1/event/stream?${new URLSearchParams([...this.#query, position])}`, limit);
    }
    /** Throws {@link Gone} if the agent has another timeline than before. */
    #checkTimeline(address, found) {
        const previous = this.#timeline;
        if (previous && found && found !== previous) {
            this.#strangers += 1;
            if (this.#strangers < this.#agents.count) {
                // Another agent may still have the previous timeline.
                throw new AttemptFailed(`${address} has another timeline than before`);
            }
            this.#strangers = 0;
            this.#timeline = found;
            throw new Gone(`the timeline was reset: ${address} has ${found} instead of ${previous}`, "reset", 0);
        }
        this.#timeline = found ?? previous;
    }
}
function timelineOf(response) {
    return response.headers.get("X-Tidings-Timeline") ?? undefined;
}
function parseFrame(address, line) {
    let frame;
    try {
        frame = JSON.parse(line);
    }
    catch {
        throw new AttemptFailed(`${address} sent a line that is not a frame: ${JSON.stringify(line.slice(0, 80))}`);
    }
    if (!frame.Error)
        return frame;
    // The last line of an agent that cannot read its archive.
    const { Code: code, Message: message, ...details } = frame.Error;
    if (code === "archive_damaged")
        throw new Refused(code, message, details);
    throw new AttemptFailed(`${address} ended the stream: ${message} (${code})`, {
        isArchiveUnavailable: code === "archive_unavailable",
    });
}
/**
 * Returns the complete lines of a response, as they arrive. The agent sends the incomplete line of a lost connection again.
 * The time limit only counts while nothing arrives: the caller may take any time to process the lines.
 */
async function* linesOf(address, response, limit) {
    const reader = response.body.getReader();
    const decoder = new TextDecoder();
    let parts = [];
    let length = 0;
    for (;;) {
        limit.restart();
        const { done, value } = await received(address, limit, reader.read());
        limit.pause();
        if (done)
            return;
        const text = decoder.decode(value, { stream: true });
        const end = text.lastIndexOf("\n");
        if (end >= 0) {
            yield `${parts.join("")}${text.slice(0, end)}`.split("\n");
            parts = [];
            length = 0;
        }
        parts.push(text.slice(end + 1));
        length += text.length - end - 1;
        if (length > LINE_LENGTH_MAX) {
            throw new AttemptFailed(`${address} sent a line of more than ${LINE_LENGTH_MAX} characters`);
        }
    }
}
