import { expect, test } from "vitest";

import { changedLines, changedWords } from "./text-difference";

const numbered = (count: number, word = "line") => Array.from({ length: count }, (_, at) => `${word} ${at + 1}`);

test("a changed line has two lines around it", () => {
  const old = numbered(40).join("\n");
  expect(changedLines(old, old.replace("line 20", "pool = 5")).map(({ kind, text }) => `${kind}: ${text}`)).toEqual([
    "gap: line 18",
    "same: line 18",
    "same: line 19",
    "removed: line 20",
    "added: pool = 5",
    "same: line 21",
    "same: line 22",
  ]);
});

test("texts with too many differences count as replaced", () => {
  const kinds = changedLines(numbered(5000).join("\n"), numbered(5000, "row").join("\n")).map(({ kind }) => kind);
  expect(kinds).toEqual([...Array(5000).fill("removed"), ...Array(5000).fill("added")]);
});

test("only the changed word of a line is marked", () => {
  expect(changedWords("shop/web:49c162b", "shop/web:7e031d0")).toEqual([
    { kind: "same", text: "shop/web:" },
    { kind: "removed", text: "49c162b" },
    { kind: "added", text: "7e031d0" },
  ]);
});
