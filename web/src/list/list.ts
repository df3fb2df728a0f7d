import { describe, eventRef, type Row } from "../api/event";
import { colourOf } from "../controls/colour";
import { truncate } from "../text/escape";
import { formatDateTime, formatTime } from "../text/moment";
import type { Feed } from "./feed";
import { highlight } from "./highlight";

/** Lines that are rendered above and below the visible ones, for smooth scrolling. */
const OVERSCAN_LINES = 6;
/** More events are loaded when fewer lines than this are left in the scroll direction. */
const LOAD_AHEAD_LINES = 60;
/** Limit of the redraw rate for live events, which leaves time for user input. */
const DRAW_INTERVAL_MS = 100;

const CELLS = ["time", "topic", "type", "key", "node", "summary"] as const;

interface Line {
  element: HTMLElement;
  cells: Record<(typeof CELLS)[number], HTMLElement>;
  row: Row | undefined;
  number: number;
}

/** The list of events, newest first. Creates elements only for the visible lines. Event data is always set as text,
 * never as markup. */
export class EventList {
  readonly element: HTMLElement;
  private readonly sizer: HTMLElement;
  private readonly feed: Feed;
  private readonly onOpen: (row: Row) => void;
  private readonly onFollow: () => void;
  private lines: Line[] = [];
  private lineHeight = 26;
  /** The event with the keyboard focus. */
  private active: Row | undefined;
  /** Reference of the event that is open. */
  private open = "";
  /** Row number that corresponds to scroll position 0. */
  private end = 0;
  private rows: unknown;
  private lastDraw = 0;
  private timer = 0;
  private frame = 0;
  private readonly resizeObserver: ResizeObserver;

  constructor(feed: Feed, onOpen: (row: Row) => void, onFollow: () => void) {
    this.feed = feed;
    this.onOpen = onOpen;
    this.onFollow = onFollow;
    this.element = document.createElement("div");
    this.element.className = "list";
    this.element.tabIndex = 0;
    this.element.setAttribute("role", "listbox");
    this.element.setAttribute("aria-label", "Events, newest first");
    this.sizer = document.createElement("div");
    this.sizer.className = "sizer";
    this.sizer.setAttribute("role", "presentation");
    this.element.append(this.sizer);
    this.element.addEventListener("scroll", () => this.handleScroll(), { passive: true });
    this.element.addEventListener("click", (event) => this.handleClick(event));
    this.resizeObserver = new ResizeObserver(() => {
      this.measure();
      this.draw();
    });
  }

  attach(): void {
    this.element.focus({ preventScroll: true });
    // Also reports the initial size, once there is one.
    this.resizeObserver.observe(this.element);
  }

  detach(): void {
    this.resizeObserver.disconnect();
    clearTimeout(this.timer);
    cancelAnimationFrame(this.frame);
    this.timer = this.frame = 0;
  }

  /** Schedules a redraw after the feed has changed. */
  update(): void {
    if (this.frame !== 0) return;
    if (this.rows !== this.feed.rows && this.element.isConnected) {
      // The user went to another part of the timeline: draw now, since the next animation frame would show it one
      // frame later.
      clearTimeout(this.timer);
      this.timer = 0;
      this.draw();
      return;
    }
    if (this.timer !== 0) return;
    const wait = this.lastDraw + DRAW_INTERVAL_MS - performance.now();
    if (wait > 0) {
      this.timer = window.setTimeout(() => {
        this.timer = 0;
        this.requestDraw();
      }, wait);
    } else this.requestDraw();
  }

  /** Highlights the event that is open. */
  setOpen(reference: string): void {
    this.open = reference;
    for (const line of this.lines) line.row = undefined;
    this.requestDraw();
  }

  private requestDraw(): void {
    if (this.frame === 0) this.frame = requestAnimationFrame(() => this.draw());
  }

  private measure(): void {
    const height = Number.parseFloat(getComputedStyle(this.element).getPropertyValue("--line"));
    if (height > 0) this.lineHeight = height;
  }

  private draw(): void {
    cancelAnimationFrame(this.frame);
    this.frame = 0;
    this.lastDraw = performance.now();
    const { feed, lineHeight } = this;
    const { rows } = feed;
    const height = this.element.clientHeight;
    if (this.rows !== rows) {
      // The feed was reloaded.
      this.rows = rows;
      this.end = rows.endNumber;
      this.element.scrollTop = 0;
      for (const line of this.lines) line.row = undefined;
      if (this.active && this.find(this.active) === undefined) this.active = undefined;
    }
    // Keep the visible events in place when others are added above them, even if the list is shorter than the page.
    const moved = (rows.endNumber - this.end) * lineHeight;
    const wanted = feed.isFollowing ? 0 : Math.max(0, this.element.scrollTop + moved);
    this.sizer.style.height = `${Math.max(rows.length * lineHeight, wanted > 0 ? wanted + height : 0)}px`;
    if (this.element.scrollTop !== wanted) this.element.scrollTop = wanted;
    this.end = rows.endNumber;

    const top = Math.floor(this.element.scrollTop / lineHeight);
    const count = Math.ceil(height / lineHeight) + 1;
    const newest = Math.min(rows.endNumber - 1, rows.endNumber - 1 - top + OVERSCAN_LINES);
    const oldest = Math.max(rows.firstNumber, rows.endNumber - top - count - OVERSCAN_LINES);
    const needed = count + 2 * OVERSCAN_LINES;
    while (this.lines.length < needed) this.lines.push(this.makeLine());
    const used = new Set<Line>();
    let above: HTMLElement | undefined;
    for (let number = newest; number >= oldest; number--) {
      const line = this.lines[((number % this.lines.length) + this.lines.length) % this.lines.length]!;
      used.add(line);
      this.fill(line, number, rows.at(number)!, (rows.endNumber - 1 - number) * lineHeight);
      // Screen readers need the elements in the order of the events.
      const { element } = line;
      if (above === undefined ? this.sizer.firstChild !== element : above.nextSibling !== element) {
        if (above === undefined) this.sizer.prepend(element);
        else above.after(element);
      }
      above = element;
    }
    for (const line of this.lines) if (!used.has(line)) line.element.hidden = true;
    this.describeActive();
    highlight(this.sizer.querySelectorAll(".line:not([hidden]) > span:not(.time)"), feed.highlights);
    if (rows.length - top - count < LOAD_AHEAD_LINES) void feed.loadOlder();
    if (!feed.isFollowing && top < LOAD_AHEAD_LINES) void feed.loadNewer();
  }

  private makeLine(): Line {
    const element = document.createElement("div");
    element.className = "line";
    element.setAttribute("role", "option");
    const cells = {} as Line["cells"];
    for (const name of CELLS) {
      const cell = document.createElement("span");
      cell.className = name;
      cells[name] = cell;
      element.append(cell);
    }
    this.sizer.append(element);
    return { element, cells, row: undefined, number: Number.NaN };
  }

  private fill(line: Line, number: number, row: Row, y: number): void {
    const { element, cells } = line;
    element.hidden = false;
    element.style.transform = `translateY(${y}px)`;
    if (line.row === row && line.number === number) return;
    line.row = row;
    line.number = number;
    const { event } = row;
    element.id = `line-${number}`;
    element.dataset.colour = `${colourOf(event.Topic)}`;
    element.dataset.severity = event.Summary?.Severity ?? "info";
    element.setAttribute("aria-selected", `${eventRef(row.event) === this.open}`);
    cells.time.textContent = formatTime(event.Time);
    cells.time.title = `${formatDateTime(event.Time)} · index ${event.Index}`;
    cells.topic.textContent = truncate(event.Topic, 64);
    cells.type.textContent = truncate(event.Type, 64);
    cells.key.textContent = truncate(event.Key, 128);
    cells.node.textContent = truncate(event.Summary?.Node ?? event.Node, 64);
    cells.summary.textContent = describe(event);
  }

  private handleScroll(): void {
    if (this.element.scrollTop > 1 && this.feed.isFollowing) {
      this.feed.isFollowing = false;
      this.onFollow();
    } else if (this.element.scrollTop <= 0 && !this.feed.isFollowing && this.feed.status === "live") {
      this.feed.isFollowing = true;
      this.onFollow();
    }
    this.requestDraw();
  }

  private handleClick(event: MouseEvent): void {
    const element = (event.target as Element).closest(".line");
    const line = this.lines.find((line) => line.element === element);
    if (!line?.row) return;
    this.active = line.row;
    this.describeActive();
    this.onOpen(line.row);
  }

  /** Selects or opens an event. Returns whether the list uses the key. */
  handleKey(key: string): boolean {
    const page = Math.max(1, Math.floor(this.element.clientHeight / this.lineHeight) - 1);
    const steps: Record<string, number> = {
      ArrowDown: 1,
      ArrowUp: -1,
      j: 1,
      k: -1,
      PageDown: page,
      PageUp: -page,
      Home: Number.NEGATIVE_INFINITY,
      End: Number.POSITIVE_INFINITY,
    };
    const by = steps[key];
    if (by !== undefined) this.move(by);
    else if (key === "Enter" && this.active) this.onOpen(this.active);
    else return false;
    return true;
  }

  /** Moves the focus down by a number of events, or up if it is negative. */
  private move(by: number): void {
    const { rows } = this.feed;
    if (rows.length === 0) return;
    const now = this.active && this.find(this.active);
    const first = rows.endNumber - 1 - Math.ceil(this.element.scrollTop / this.lineHeight);
    const wanted = now === undefined && Number.isFinite(by) ? first : (now ?? first) - by;
    const number = Math.min(Math.max(wanted, rows.firstNumber), rows.endNumber - 1);
    this.active = rows.at(number);
    const y = (rows.endNumber - 1 - number) * this.lineHeight;
    const { scrollTop, clientHeight } = this.element;
    if (y < scrollTop) this.element.scrollTop = y;
    else if (y + this.lineHeight > scrollTop + clientHeight)
      this.element.scrollTop = y + this.lineHeight - clientHeight;
    // New events must not move the focused one away.
    if (this.feed.isFollowing) {
      this.feed.isFollowing = false;
      this.onFollow();
    }
    this.draw();
  }

  private find(row: Row): number | undefined {
    const reference = eventRef(row.event);
    return this.feed.rows.find((other) => eventRef(other.event) === reference);
  }

  /** Marks the line with the focus, also for screen readers. */
  private describeActive(): void {
    const reference = this.active && eventRef(this.active.event);
    let id = "";
    for (const line of this.lines) {
      const isActive =
        reference !== undefined &&
        !line.element.hidden &&
        line.row !== undefined &&
        eventRef(line.row.event) === reference;
      line.element.classList.toggle("active", isActive);
      if (isActive) id = line.element.id;
    }
    if (id) this.element.setAttribute("aria-activedescendant", id);
    else this.element.removeAttribute("aria-activedescendant");
  }
}
