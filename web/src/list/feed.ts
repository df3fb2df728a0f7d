import { type Api, ApiError, messageOf } from "../api/api";
import { type Frame, type Row, rowsOf, type TimelineEvent } from "../api/event";
import { parseExact } from "../api/exact";
import { readLines } from "../api/lines";
import { type Filter, NO_FILTER } from "../query/filter";
import { FilteredEvents } from "../query/filtered-events";
import { highlightsOf, parseSearch } from "../query/search";
import { isIndex, type Moment, type MomentRange } from "../text/moment";
import { Rows } from "./rows";

/** A page of `GET /v1/history`. */
interface Page {
  Oldest: number;
  Newest: number;
  From: number;
  To: number;
  Frames: Frame[];
  /** Whether further frames in the direction of the request can match. A server of an earlier version does not say. */
  More?: boolean;
  Notice?: string;
}

export type FeedStatus =
  /** The first page is not loaded yet. */
  | "loading"
  /** New events arrive from the stream. */
  | "live"
  /** The server does not respond; the feed retries. */
  | "disconnected"
  /** The list ends before the newest event: it shows the past, or was paused until it was full. */
  | "detached"
  /** The server rejected the request; `problem` is the reason. */
  | "rejected";

const PAGE_FRAMES = 200;
/** When the list is behind by more frames than this, it restarts at the newest event instead of catching up. */
const LAG_FRAMES_MAX = 20_000;
const HEARTBEAT_S = 5;
/** Without data for this long, the connection counts as lost: two and a half heartbeats. */
const SILENCE_MS_MAX = HEARTBEAT_S * 2500;
/** The longest delay that `setTimeout` supports. */
const TIMER_MS_MAX = 2 ** 31 - 1;
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 5000;
/** Pause after a page failed to load, before the list may request it again. */
const PAGE_RETRY_MS = 1000;

/** The part of the filtered timeline that the list shows. It can grow at both ends up to a limit; the rest stays on
 * the server. */
export class Feed {
  rows = new Rows();
  status: FeedStatus = "loading";
  problem = "";
  /** All frames between `from` and `to` were searched for matching events. */
  from = 0;
  to = 0;
  oldest = 0;
  newest = 0;
  isLoadingOlder = false;
  /** Whether the list stays at the newest event, and drops the oldest ones when it is full. */
  isFollowing = true;
  /** Patterns of the searched words. */
  highlights: RegExp[] = [];
  /** Why the server could not evaluate the filter for some events. */
  notice = "";

  private readonly api: Api;
  private readonly onChange: () => void;
  private events: FilteredEvents;
  /** Parses JSON. Rounds large numbers, unless the search is for such a number. */
  private parse: (json: string) => unknown = JSON.parse;
  private range: MomentRange = { from: "", until: "" };
  /** The ends of the range that are times, as parameters of the history. */
  private times: { since?: Moment; until?: Moment } = {};
  /** Whether the range ends at a time that has passed. Its last frame is then the newest one of the first page. */
  private hasEnded = false;
  /** The first and last frame in the range. */
  private first = 0;
  private last = Infinity;
  /** Aborts all requests for the current part of the timeline. */
  private requests = new AbortController();
  /** Aborts only the stream. */
  private live = new AbortController();
  private timeline: string | null = null;
  private isLoadingNewer = false;

  constructor(api: Api, onChange: () => void) {
    this.api = api;
    this.onChange = onChange;
    this.events = new FilteredEvents(api, NO_FILTER);
  }

  /** Shows the events before a moment, or, if it is empty, the newest events and all that follow. */
  async open(filter: Filter, at: Moment): Promise<void> {
    this.events = new FilteredEvents(this.api, filter);
    this.highlights = highlightsOf(parseSearch(filter.search));
    this.parse = /\d{16}/.test(filter.search) ? parseExact : JSON.parse;
    this.range = { from: filter.from, until: filter.until };
    this.isFollowing = at === "";
    await this.load(at);
  }

  /** Returns to the newest event and follows new ones. */
  async catchUp(): Promise<void> {
    this.isFollowing = true;
    if (this.status === "detached" || this.status === "rejected") await this.load("");
    else this.onChange();
  }

  close(): void {
    this.requests.abort();
  }

  /** Loads older pages until some of their events match, or the beginning is reached. */
  async loadOlder(): Promise<void> {
    if (this.isLoadingOlder || this.from <= this.oldest || this.status === "loading") return;
    this.isLoadingOlder = true;
    const { signal } = this.requests;
    const enough = this.rows.length + PAGE_FRAMES / 4;
    try {
      while (this.from > this.oldest && this.rows.length < enough) {
        const page = await this.fetchPage("before", `${this.from}`, signal);
        this.from = page.From;
        this.oldest = page.Oldest;
        this.rows.addOlder(rowsOfPage(page));
        if (!this.isFollowing) {
          const newest = this.rows.trimNewest();
          if (newest !== undefined) this.detach(newest);
        }
        this.onChange();
      }
    } catch (error) {
      if (signal.aborted) return;
      this.problem = messageOf(error);
      await sleep(PAGE_RETRY_MS, signal);
    } finally {
      if (!signal.aborted) {
        this.isLoadingOlder = false;
        this.onChange();
      }
    }
  }

  /** Loads newer pages if the list ends before the newest event. */
  async loadNewer(): Promise<void> {
    if (this.isLoadingNewer || this.status !== "detached") return;
    this.isLoadingNewer = true;
    const { signal } = this.requests;
    const enough = this.rows.length + PAGE_FRAMES / 4;
    try {
      while (this.status === "detached" && this.to < this.last && this.rows.length < enough) {
        const page = await this.fetchPage("after", `${this.to}`, signal);
        this.to = page.To;
        this.rows.addNewer(rowsOfPage(page));
        const oldest = this.rows.trimOldest();
        if (oldest !== undefined) this.from = oldest;
        if (this.endsAtNewest(page)) void this.follow(signal);
        this.onChange();
      }
    } catch (error) {
      if (signal.aborted) return;
      this.problem = messageOf(error);
      await sleep(PAGE_RETRY_MS, signal);
    } finally {
      this.isLoadingNewer = false;
    }
  }

  /** Replaces the list by the events before a moment, or by the newest events. */
  private async load(at: Moment): Promise<void> {
    this.requests.abort();
    this.requests = new AbortController();
    const { signal } = this.requests;
    this.isLoadingOlder = false;
    let wait = RETRY_MS_MIN;
    if (this.status !== "disconnected") this.status = "loading";
    this.problem = "";
    this.notice = "";
    this.setRange(at, signal);
    this.onChange();
    const end = this.last === Infinity ? "" : pageEnd(`${this.last}`);
    const hasRange = this.range.from !== "" || this.range.until !== "";
    for (;;) {
      try {
        let page = await this.fetchPage("before", at === "" ? end : pageEnd(at), signal);
        // A moment outside of the range has no events to show: show the end of the range.
        const isOutside = hasRange && (page.To < page.From || (page.Frames.length === 0 && page.From <= page.Oldest));
        if (isOutside && at !== "") page = await this.fetchPage("before", end, signal);
        this.rows = new Rows();
        this.rows.addNewer(rowsOfPage(page));
        Object.assign(this, { from: page.From, to: page.To, oldest: page.Oldest, newest: page.Newest });
        this.status = "detached";
        if (this.endsAtNewest(page)) void this.follow(signal);
        else if (this.last !== Infinity) this.isFollowing = false;
        this.onChange();
        if (this.rows.length < PAGE_FRAMES / 4) void this.loadOlder();
        return;
      } catch (error) {
        if (signal.aborted || !this.reportError(error)) return;
        await sleep(wait, signal);
        if (signal.aborted) return;
        wait = Math.min(wait * 2, RETRY_MS_MAX);
      }
    }
  }

  /** Applies the range, whose ends are indexes or times. */
  private setRange(at: Moment, signal: AbortSignal): void {
    const { from, until } = this.range;
    this.first = isIndex(from) ? Number(from) : 0;
    this.last = isIndex(until) ? Number(until) : Infinity;
    this.times = {};
    if (from !== "" && !isIndex(from)) this.times.since = from;
    if (until !== "" && !isIndex(until)) this.times.until = until;
    const wait = Date.parse(this.times.until ?? "") - Date.now();
    this.hasEnded = wait <= 0;
    // A range that ends in the future is live until then.
    if (wait > 0 && wait < TIMER_MS_MAX) void sleep(wait, signal).then(() => signal.aborted || this.endRange(at));
  }

  /** Stops the stream at the end time of the range. */
  private endRange(at: Moment): void {
    if (this.status !== "live") {
      void this.load(at);
      return;
    }
    this.last = this.to;
    this.detach(this.to);
  }

  /** Whether new events of the timeline directly follow this page. */
  private endsAtNewest(page: Page): boolean {
    return page.To >= page.Newest && page.To < this.last;
  }

  /** Which part of the timeline was searched for older events, from 0 to 1. */
  get searchedPart(): number {
    const end = Math.min(this.newest, this.last);
    return end > this.oldest ? Math.min(1, (end - this.from) / (end - this.oldest)) : 1;
  }

  /** Whether the list reaches the end of the range, so that no more events can follow. */
  get isComplete(): boolean {
    return this.status === "detached" && this.to >= this.last;
  }

  /** Whether the server has older events that the list has not searched. */
  get hasOlder(): boolean {
    return this.from > this.oldest;
  }

  /** Streams the events after `to`, and reconnects when the connection is lost. */
  private async follow(requests: AbortSignal): Promise<void> {
    let wait = RETRY_MS_MIN;
    this.live = new AbortController();
    const signal = AbortSignal.any([requests, this.live.signal]);
    this.status = "live";
    for (let isFirst = true; ; isFirst = false) {
      try {
        if (!isFirst && (await this.isFarBehind(signal))) return;
        await this.stream(signal, () => {
          wait = RETRY_MS_MIN;
        });
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof ApiError && (error.status === 409 || error.status === 410)) {
          // The server has another timeline, or no longer retains the events after `to`.
          return this.load("");
        }
        if (!this.reportError(error)) return;
      }
      if (signal.aborted) return;
      await sleep(wait, signal);
      if (signal.aborted) return;
      wait = Math.min(wait * 2, RETRY_MS_MAX);
    }
  }

  /** Checks the lag after a reconnect. If it is too large, the list restarts at the newest event, or stays detached
   * if it does not follow. */
  private async isFarBehind(signal: AbortSignal): Promise<boolean> {
    const page = await this.fetchPage("after", `${this.to}`, signal);
    if (page.Newest - this.to <= LAG_FRAMES_MAX) return false;
    if (this.isFollowing) void this.load("");
    else this.detach(this.to);
    return true;
  }

  /** Streams events over one connection, until it is lost. */
  private async stream(signal: AbortSignal, onConnected: () => void): Promise<void> {
    const parameters = {
      last_index: `${this.to}`,
      strict: "true",
      progress: "true",
      heartbeat: `${HEARTBEAT_S}s`,
      summary: "true",
    };
    const silence = new AbortController();
    const both = AbortSignal.any([signal, silence.signal]);
    let lastData = performance.now();
    const watchdog = setInterval(() => {
      if (performance.now() - lastData > SILENCE_MS_MAX) silence.abort(new Error("the server does not respond"));
    }, 1000);
    try {
      const response = await this.events.get("/v1/event/stream", parameters, both);
      this.checkTimeline(response.headers);
      this.status = "live";
      this.problem = "";
      this.onChange();
      onConnected();
      const onData = () => {
        lastData = performance.now();
      };
      await readLines(response.body!, (line) => this.receive(line), onData, both);
      both.throwIfAborted();
      throw new Error("the server closed the connection");
    } finally {
      clearInterval(watchdog);
    }
  }

  /** Adds the events of one line of the stream. */
  private receive(line: string): void {
    const frame = this.parse(line) as Partial<Frame> & { Error?: { Message: string } };
    if (frame.Error !== undefined) throw new Error(frame.Error.Message);
    if (frame.Index === undefined || frame.Events === undefined) return;
    frame.Events = this.withinTimes(frame.Events);
    if (frame.Index > this.last) {
      this.detach(this.last);
      return;
    }
    this.to = Math.max(this.to, frame.Index);
    this.newest = Math.max(this.newest, this.to);
    if (frame.Events.length > 0) this.rows.addNewer(rowsOf(frame as Frame, line.length));
    if (this.isFollowing) {
      const oldest = this.rows.trimOldest();
      if (oldest !== undefined) this.from = oldest;
    } else if (this.rows.isFull) {
      // Newer events are loaded when the reader scrolls to them.
      this.detach(this.to);
    }
    this.onChange();
  }

  /** Ends the stream, and with it the list, at frame `to`. */
  private detach(to: number): void {
    this.live.abort();
    this.isFollowing = false;
    this.to = to;
    this.status = "detached";
    this.onChange();
  }

  private async fetchPage(direction: "before" | "after", moment: Moment, signal: AbortSignal): Promise<Page> {
    const parameters: Record<string, string> = { limit: `${PAGE_FRAMES}`, summary: "true", ...this.times };
    if (moment !== "") parameters[direction] = moment;
    const response = await this.events.get("/v1/history", parameters, signal);
    const body = this.parse(await response.text()) as Page;
    this.checkTimeline(response.headers);
    this.notice ||= body.Notice ?? "";
    if (this.hasEnded && this.last === Infinity) this.last = body.Newest;
    if (body.More === false) Object.assign(body, direction === "before" ? { From: body.Oldest } : { To: body.Newest });
    for (const frame of body.Frames) frame.Events = this.withinTimes(frame.Events);
    const page = this.clampToRange(body);
    this.newest = Math.max(this.newest, page.Newest);
    return page;
  }

  /** The events within the times of the range. Streams have others too, and so do pages of servers of earlier versions. */
  private withinTimes(events: TimelineEvent[]): TimelineEvent[] {
    const { since = "", until = "" } = this.times;
    if (since === "" && until === "") return events;
    // A comparison with a missing end is false.
    return events.filter(
      ({ Time }) => !(Date.parse(Time) < Date.parse(since) || Date.parse(Time) >= Date.parse(until)),
    );
  }

  private clampToRange(page: Page): Page {
    const { first, last } = this;
    return {
      Oldest: Math.max(page.Oldest, first),
      Newest: Math.min(page.Newest, last),
      From: Math.max(page.From, first),
      To: Math.min(page.To, last),
      Frames: page.Frames.filter(({ Index }) => Index >= first && Index <= last),
    };
  }

  /** Throws if the server now has another timeline, whose indexes mean other events. */
  private checkTimeline(headers: Headers): void {
    const timeline = headers.get("X-Tidings-Timeline");
    const known = this.timeline;
    this.timeline = timeline ?? known;
    if (known !== null && timeline !== null && timeline !== known) {
      this.newest = 0;
      throw new ApiError(409, "other_timeline", "the server has another timeline than before");
    }
  }

  /** Updates the status after an error. Returns whether a retry can succeed. */
  private reportError(error: unknown): boolean {
    const isRejected = error instanceof ApiError && error.status >= 400 && error.status < 500 && error.status !== 409;
    this.problem = messageOf(error);
    this.status = isRejected ? "rejected" : "disconnected";
    this.onChange();
    return !isRejected;
  }
}

/** The `before` parameter of a page that ends with the event at an index, or with the last event before a time. */
function pageEnd(moment: Moment): Moment {
  return isIndex(moment) ? `${Number(moment) + 1}` : moment;
}

function rowsOfPage(page: Page): Row[] {
  return page.Frames.flatMap((frame) => rowsOf(frame, JSON.stringify(frame).length));
}

function sleep(millis: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(done, millis);
    function done(): void {
      clearTimeout(timer);
      signal.removeEventListener("abort", done);
      resolve();
    }
    signal.addEventListener("abort", done, { once: true });
  });
}
