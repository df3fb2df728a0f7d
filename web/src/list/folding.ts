import { describe, type Row, type TimelineEvent } from "../api/event";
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

/** Whether two events differ only in their node, in IDs, in the index of an instance, and in numbers. The numbers of
 * failures and changes must be equal, since they are exit codes and versions. */
export function areSimilar(one: TimelineEvent, other: TimelineEvent): boolean {
  // The cheapest comparisons come first, since the list compares each event that arrives.
  const has = (part: (event: TimelineEvent) => unknown) => part(one) === part(other);
  const hasText = (part: (event: TimelineEvent) => string) => has(part) || has((event) => generalize(part(event)));
  return (
    one.Type === other.Type &&
    one.Topic === other.Topic &&
    one.Namespace === other.Namespace &&
    has(({ Summary }) => Summary?.Severity) &&
    hasText(({ Summary, Key }) => Summary?.Subject || Key) &&
    has(detailsOf)
  );
}

function generalize(text: string): string {
  return replaceIds(text).replace(/\[\d+\]/g, "");
}

function detailsOf(event: TimelineEvent): string {
  const { Severity = "info", Node = event.Node, Change = false } = event.Summary ?? {};
  const text = generalize(Node === "" ? describe(event) : describe(event).replaceAll(Node, ""));
  return Severity === "info" && !Change ? text.replace(/\d+(?:\.\d+)?/g, "0") : text;
}

/** The lines of the rows, newest first. A run is also unfolded if it would hide the row that `isOpen`. */
export function linesOf(rows: Rows, isFolded: boolean, isOpen: (row: Row) => boolean): Line[] {
  const lines: Line[] = [];
  for (let newest = rows.endNumber - 1; newest >= rows.firstNumber; ) {
    let row = rows.at(newest)!;
    let length = 1;
    let isUnfolded = row.isUnfolded === true;
    for (; isFolded && newest - length >= rows.firstNumber; length++) {
      const older = rows.at(newest - length)!;
      row.isRepeat ??= areSimilar(row.event, older.event);
      if (!row.isRepeat) break;
      row = older;
      isUnfolded ||= row.isUnfolded === true || isOpen(row);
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
export function unfoldRun(rows: Rows, { number, run }: Line, isUnfolded: boolean): void {
  for (let at = 0; at < run; at++) {
    const row = rows.at(number - at);
    if (row) row.isUnfolded = isUnfolded;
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
