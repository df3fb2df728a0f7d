/** Characters that remain of an ID, as in Nomad's command line. */
const SHORT_LENGTH = 8;
/** UUIDs, and hexadecimal IDs from 24 characters on, such as commits and digests. A long decimal number is no ID. */
const LONG_ID = /(?<![\da-z])(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|(?=\d*[a-f])[\da-f]{24,})(?![\da-z])/gi;

/** A Unix time that is followed by a short ID, which is unique by itself: `report/dispatch-1798303053-0cc62003`. */
const TIME_OF_ID = /(?<=-)\d{10}-(?=[\da-f]{8}(?![\da-z]))/g;

/** Shortens the long IDs in a text. An ID stays whole if that would remove a part of a match of a pattern in `kept`. */
export function shortenIds(text: string, kept: RegExp[] = []): string {
  const hasMatch = (within: string, from: number, until: number) =>
    kept.some((pattern) =>
      [...within.matchAll(pattern)].some(({ index, 0: found }) => index < until && index + found.length > from),
    );
  return text
    .replace(LONG_ID, (id, at: number, all: string) =>
      hasMatch(all, at + SHORT_LENGTH, at + id.length) ? id : id.slice(0, SHORT_LENGTH),
    )
    .replace(TIME_OF_ID, (time, at: number, all: string) => (hasMatch(all, at, at + time.length) ? time : "…"));
}

/** Replaces each long ID, and each that a rule has shortened, by the same sign. */
export function replaceIds(text: string): string {
  return text.replace(LONG_ID, "#").replace(/(?<![\w-])(?=\d*[a-f])[\da-f]{8}(?![\w-])/g, "#");
}
