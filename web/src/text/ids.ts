/** Characters that remain of an ID, as in Nomad's command line. */
const SHORT_LENGTH = 8;
/** UUIDs, and hexadecimal IDs from 24 characters on, such as commits and digests. A long decimal number is no ID. */
const LONG_ID = /(?<![\da-z])(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|(?=\d*[a-f])[\da-f]{24,})(?![\da-z])/gi;

/** Shortens the long IDs in a text. An ID stays whole if its end has a part of a match of the patterns in `kept`. */
export function shortenIds(text: string, kept: RegExp[] = []): string {
  let matches: RegExpExecArray[] | undefined;
  return text.replace(LONG_ID, (id, at: number) => {
    matches ??= kept.flatMap((pattern) => [...text.matchAll(pattern)]);
    const isKept = matches.some(
      ({ index, 0: found }) => index < at + id.length && index + found.length > at + SHORT_LENGTH,
    );
    return isKept ? id : id.slice(0, SHORT_LENGTH);
  });
}

/** Replaces each long ID, and each that a rule has shortened, by the same sign. */
export function replaceIds(text: string): string {
  return text.replace(LONG_ID, "#").replace(/(?<![\w-])(?=\d*[a-f])[\da-f]{8}(?![\w-])/g, "#");
}
