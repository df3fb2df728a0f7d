// Marks the matches of a search in a line, so that none is hidden: neither beyond the edge of a cell, nor in a field that
// the line does not show.

import type { TimelineEvent } from "../api/event";
import { ExactNumber } from "../api/exact";
import { escapeInvisible, truncate } from "../text/escape";

/** Characters that an excerpt has before and after its match. */
const CONTEXT_BEFORE = 20;
const CONTEXT_AFTER = 40;

/** A part of a text. */
export interface Piece {
  text: string;
  isMatch: boolean;
}

/** Splits a text at the matches of patterns. Overlapping matches become one. */
export function splitAtMatches(text: string, patterns: RegExp[]): Piece[] {
  const matches = patterns
    .flatMap((pattern) => [...text.matchAll(pattern)])
    .sort((one, other) => one.index - other.index);
  const pieces: Piece[] = [];
  let done = 0;
  for (const { index, 0: found } of matches) {
    const end = Math.max(done, index + found.length);
    if (index > done) pieces.push({ text: text.slice(done, index), isMatch: false });
    if (pieces.at(-1)?.isMatch) pieces.at(-1)!.text += text.slice(done, end);
    else pieces.push({ text: text.slice(index, end), isMatch: true });
    done = end;
  }
  if (done < text.length) pieces.push({ text: text.slice(done), isMatch: false });
  return pieces;
}

/** Sets the text of a cell, with marks. The first match of each pattern is a flex item that does not shrink, so the browser
 * cuts the text around it instead, whatever the width. */
export function setMarkedText(cell: HTMLElement, text: string, patterns: RegExp[]): void {
  let unseen = patterns.filter((pattern) => text.search(pattern) >= 0);
  cell.classList.toggle("marked", unseen.length > 0);
  if (unseen.length === 0) {
    cell.textContent = text;
    return;
  }
  cell.replaceChildren();
  let between: HTMLElement | undefined;
  for (const piece of splitAtMatches(text, unseen)) {
    const node = piece.isMatch
      ? Object.assign(document.createElement("mark"), { textContent: piece.text })
      : piece.text;
    const rest = piece.isMatch ? unseen.filter((pattern) => piece.text.search(pattern) < 0) : unseen;
    if (rest.length < unseen.length) {
      cell.append(node);
      between = undefined;
    } else {
      between ??= cell.appendChild(document.createElement("span"));
      between.append(node);
    }
    unseen = rest;
  }
}

/** Where an event has the first match of a pattern, with the text around it: `error: …timed out, connection refused`. */
export function findExcerpt(event: TimelineEvent, pattern: RegExp): string | undefined {
  const { Summary, Key, Type, Topic, Namespace, Node, Source, FilterKeys, Id, Payload } = event;
  const search = (name: string, value: unknown): string | undefined => {
    const isLeaf = value === null || typeof value !== "object" || value instanceof ExactNumber;
    const text = isLeaf ? (value instanceof ExactNumber ? value.source : String(value ?? null)) : "";
    const found = excerptOf(text, pattern);
    if (found !== undefined) return name === "" ? found : `${truncate(name, 40)}: ${found}`;
    if (isLeaf) return undefined;
    for (const [inner, item] of Object.entries(value)) {
      const found = search(Array.isArray(value) ? name : inner, item);
      if (found !== undefined) return found;
      const inName = isNamed && !Array.isArray(value) ? excerptOf(inner, pattern) : undefined;
      if (inName !== undefined) return typeof item === "object" ? inName : `${inName}: ${truncate(String(item), 40)}`;
    }
    return undefined;
  };
  /** A match in a field's value ranks above one in its name. */
  let isNamed = false;
  const { Sentence = "", Subject = "", Node: about = "" } = Summary ?? {};
  const found = search("", [
    Sentence,
    { Subject, Key, Type, Topic, Namespace, Node: [about, Node], Source },
    Payload ?? {},
  ]);
  isNamed = true;
  return found ?? search("", Payload ?? {}) ?? search("Filter key", FilterKeys ?? []) ?? search("ID", Id);
}

function excerptOf(text: string, pattern: RegExp): string | undefined {
  const [match] = text.matchAll(pattern);
  if (!match) return undefined;
  const start = Math.max(0, match.index - CONTEXT_BEFORE);
  const end = match.index + match[0].length + CONTEXT_AFTER;
  // The cuts may have split surrogate pairs.
  const part = text.slice(start, end).replace(/^[\udc00-\udfff]|[\ud800-\udbff]$/g, "");
  return `${start > 0 ? "…" : ""}${escapeInvisible(part)}${end < text.length ? "…" : ""}`;
}
