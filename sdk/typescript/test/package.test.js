// The package as users install it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { temporaryFolder } from "./agent.js";

const root = fileURLToPath(new URL("..", import.meta.url));

test("dist is built from the sources, whose types are valid", (t) => {
  const built = temporaryFolder(t);
  const tsc = join(root, "../../web/node_modules/typescript/bin/tsc");
  execFileSync(process.execPath, [tsc, "--project", join(root, "test")], { stdio: "inherit" });
  execFileSync(process.execPath, [tsc, "--project", root, "--outDir", built], { stdio: "inherit" });
  const read = (folder) =>
    Object.fromEntries(readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), "utf8")]));
  assert.deepEqual(read(join(root, "dist")), read(built), "run `npm run build` in sdk/typescript, and commit dist");
});
