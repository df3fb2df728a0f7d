import type { Version } from "../api/object";
import { describeChange } from "../difference/field-changes";
import { truncate } from "../text/escape";
import { shortenIds } from "../text/ids";

/** The server's sentence for a version, without the object's name before the colon, or else the type of its event. */
export function sentenceOf({ Sentence, Type }: Version): string {
  return shortenIds(truncate(Sentence.replace(/^[^·]*?: /, "") || Type, 200));
}

/** What distinguishes a version from the previous one, on one line. */
export function describeVersion(version: Version): string {
  const { Fields = [], Deleted } = version;
  return Fields.length === 0 || Deleted ? sentenceOf(version) : Fields.map(describeChange).join(" · ");
}

/** The comparison of a version with the previous one, as in the page's address. */
export function comparisonOf({ Previous, Index }: Version): string {
  return `${Previous ?? Index - 1}..${Index}`;
}
