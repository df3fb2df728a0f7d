import { headline, type Row, type TimelineEvent } from "../api/event";
import { replaceIds } from "../text/ids";
import type { Rows } from "./rows";

/** Fewer similar events than this keep their own lines. */
const RUN_MIN = 3;

/** A line of the list: one event, or the newest one of a run of similar events. */
export interface Line {
  /** The number of its row. */
  number: number;
  /** The length of the run that begins here, or 0. */
  run: number;
  /** Whether the line belongs to a run whose events all have lines. */
  isUnfolded: boolean;
}

/** What similar events have in common. They may differ in their node, in IDs, in the index of an instance, and in
 * numbers. The numbers of failures and changes count, since they are exit codes and versions. */
export function signatureOf(event: TimelineEvent): string {
  const { Severity = "info", Subject = "", Node = event.Node, Change = false } = event.Summary ?? {};
  const subject = Subject || event.Key;
  const general = (text: string) => replaceIds(text).replace(/\[\d+\]/g, "");
  const text = general(Node === "" ? headline(event) : headline(event).replaceAll(Node, ""));
  const details = Severity === "info" && !Change ? text.replace(/\d+(?:\.\d+)?/g, "0") : text;
  return [event.Topic, event.Type, event.Namespace, Severity, general(subject), details].join("\0");
}

/** Finds the runs of similar events, and remembers which ones the user has unfolded. */
export class Folding {
  isEnabled = true;
  private readonly signatures = new WeakMap<Row, string>();
  /** A run is unfolded if it has one of these rows, so it stays unfolded when it grows. */
  private readonly unfolded = new WeakSet<Row>();

  /** The lines of the rows, newest first. A run is also unfolded if it would hide the row that `isOpen`. */
  linesOf(rows: Rows, isOpen: (row: Row) => boolean): Line[] {
    const lines: Line[] = [];
    for (let newest = rows.endNumber - 1; newest >= rows.firstNumber; ) {
      const head = rows.at(newest)!;
      let length = 1;
      let isUnfolded = this.unfolded.has(head);
      for (; this.isEnabled && newest - length >= rows.firstNumber; length++) {
        const row = rows.at(newest - length)!;
        if (!this.isSimilar(head, row)) break;
        isUnfolded ||= this.unfolded.has(row) || isOpen(row);
      }
      const isRun = length >= RUN_MIN;
      for (let at = 0; at < (isRun && !isUnfolded ? 1 : length); at++) {
        lines.push({ number: newest - at, run: isRun && at === 0 ? length : 0, isUnfolded: isRun && isUnfolded });
      }
      newest -= length;
    }
    return lines;
  }

  /** Unfolds or folds the run that begins at a line. */
  setUnfolded(rows: Rows, { number, run }: Line, isUnfolded: boolean): void {
    for (let at = 0; at < run; at++) {
      const row = rows.at(number - at);
      if (row) this.unfolded[isUnfolded ? "add" : "delete"](row);
    }
  }

  private isSimilar(one: Row, other: Row): boolean {
    return one.event.Type === other.event.Type && this.signature(one) === this.signature(other);
  }

  private signature(row: Row): string {
    let signature = this.signatures.get(row);
    if (signature === undefined) {
      signature = signatureOf(row.event);
      this.signatures.set(row, signature);
    }
    return signature;
  }
}

/** The position of the line that shows a row or has it in its run. Rows that no line has get the nearest one. */
export function lineAt(lines: Line[], number: number): number {
  let [low, high] = [0, lines.length - 1];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (lines[middle]!.number >= number) low = middle;
    else high = middle - 1;
  }
  return low;
}
