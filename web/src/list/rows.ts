import type { Row, TimelineEvent } from "../api/event";

/** Limits of the events in the list, by number and by approximate size. */
export const ROWS_MAX = 20_000;
export const BYTES_MAX = 24 << 20;

/** A contiguous part of the filtered timeline, oldest event first. Events are numbered consecutively. Each keeps its
 * number while others are added and removed at both ends. */
export class Rows {
  private rows: Row[] = [];
  private first = 0;
  private bytes = 0;

  get length(): number {
    return this.rows.length;
  }
  /** Number of the oldest event. */
  get firstNumber(): number {
    return this.first;
  }
  /** One more than the number of the newest event. */
  get endNumber(): number {
    return this.first + this.rows.length;
  }
  get isFull(): boolean {
    return this.rows.length >= ROWS_MAX || this.bytes >= BYTES_MAX;
  }

  at(number: number): Row | undefined {
    return this.rows[number - this.first];
  }

  /** All events, the oldest first. */
  events(): TimelineEvent[] {
    return this.rows.map(({ event }) => event);
  }

  /** Number of the first event for which `matches` returns true. */
  find(matches: (row: Row) => boolean): number | undefined {
    const at = this.rows.findIndex(matches);
    return at < 0 ? undefined : this.first + at;
  }

  addNewer(rows: Row[]): void {
    for (const row of rows) {
      this.rows.push(row);
      this.bytes += row.bytes;
    }
  }

  addOlder(rows: Row[]): void {
    this.rows = rows.concat(this.rows);
    this.first -= rows.length;
    for (const row of rows) this.bytes += row.bytes;
  }

  /** If the limits are reached, drops the oldest events. Returns the index of the oldest frame that is left. */
  trimOldest(): number | undefined {
    if (!this.isFull) return undefined;
    // Drop a fifth at once, since the remaining events have to be copied.
    const keep = { rows: ROWS_MAX * 0.8, bytes: BYTES_MAX * 0.8 };
    let cut = 0;
    while (cut < this.rows.length - 1 && (this.rows.length - cut > keep.rows || this.bytes > keep.bytes)) {
      this.bytes -= this.rows[cut++]!.bytes;
    }
    // Drop only whole frames.
    while (cut < this.rows.length - 1 && this.rows[cut]!.ordinal > 0) this.bytes -= this.rows[cut++]!.bytes;
    this.rows = this.rows.slice(cut);
    this.first += cut;
    return this.rows[0]?.event.Index;
  }

  /** If the limits are reached, drops the newest events. Returns the index of the newest frame that is left. */
  trimNewest(): number | undefined {
    if (!this.isFull) return undefined;
    const keep = { rows: ROWS_MAX * 0.8, bytes: BYTES_MAX * 0.8 };
    let end = this.rows.length;
    while (end > 1 && (end > keep.rows || this.bytes > keep.bytes)) this.bytes -= this.rows[--end]!.bytes;
    while (end > 1 && end < this.rows.length && this.rows[end]!.ordinal > 0) this.bytes -= this.rows[--end]!.bytes;
    this.rows.length = end;
    return this.rows[end - 1]?.event.Index;
  }
}
