import { diffWordsWithSpace, structuredPatch } from "diff";

/** Texts that differ in more lines or words count as replaced. The time of a comparison grows with this number. */
const EDITS_MAX = 300;
/** Unchanged lines around a changed one. */
const CONTEXT_LINES = 2;

/** A line or a part of a line. A `gap` stands for unchanged lines that are left out. */
export interface Piece {
  kind: "same" | "removed" | "added" | "gap";
  text: string;
}

/** The lines that differ between two texts, with some lines around them. */
export function changedLines(old: string, next: string): Piece[] {
  const patch = structuredPatch("", "", old, next, "", "", { context: CONTEXT_LINES, maxEditLength: EDITS_MAX });
  if (!patch) return [...linesOf(old, "removed"), ...linesOf(next, "added")];
  return patch.hunks.flatMap(({ oldStart, lines }): Piece[] => [
    ...(oldStart > 1 ? [{ kind: "gap", text: `line ${oldStart}` } as const] : []),
    // A line that begins with a backslash is a remark about a missing newline.
    ...lines
      .filter((line) => line[0] !== "\\")
      .map(
        (line): Piece => ({
          kind: line[0] === "+" ? "added" : line[0] === "-" ? "removed" : "same",
          text: line.slice(1),
        }),
      ),
  ]);
}

/** All lines of a text. */
export function linesOf(text: string, kind: Piece["kind"]): Piece[] {
  return text
    .replace(/\n$/, "")
    .split("\n")
    .map((text) => ({ kind, text }));
}

/** The words of two lines, each of which is in both or in one of them. */
export function changedWords(old: string, next: string): Piece[] {
  const parts = diffWordsWithSpace(old, next, { maxEditLength: EDITS_MAX }) ?? [
    { value: old, added: false, removed: true },
    { value: next, added: true, removed: false },
  ];
  return parts.map(({ value, added, removed }) => ({
    kind: added ? "added" : removed ? "removed" : "same",
    text: value,
  }));
}
