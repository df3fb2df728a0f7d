import { escapeInvisible } from "./escape";

// biome-ignore lint/suspicious/noControlCharactersInRegex: a terminal's codes begin with this character
const COLOUR_CODE = /\u001b\[[\d;:]*[mK]/g;

/** A line that a program printed, without its colours. Tabs stay, and other invisible characters are written out. */
export function printableLine(line: string): string {
  return line.replace(COLOUR_CODE, "").replace(/\r$/, "").split("\t").map(escapeInvisible).join("\t");
}
