// Checks that the committed build of the page matches its source, and is small. Changes no files.
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { build } from "vite";

/** Limit of all files together, compressed as the agent sends them. */
const BYTES_MAX = 150_000;

const root = fileURLToPath(new URL(".", import.meta.url));
const committed = join(root, "../crates/http/web-page/dist");
const built = mkdtempSync(join(tmpdir(), "tidings-page-"));
try {
  await build({ root, logLevel: "warn", build: { outDir: built } });
  const names = [...new Set([...readdirSync(committed), ...readdirSync(built)])].sort();
  const read = (folder, name) => (readdirSync(folder).includes(name) ? readFileSync(join(folder, name)) : undefined);
  const differing = names.filter((name) => {
    const [one, other] = [read(committed, name), read(built, name)];
    return one === undefined || other === undefined || !one.equals(other);
  });
  if (differing.length > 0) {
    console.error(
      `crates/http/web-page/dist does not match web/ (${differing.join(", ")}): run npm run build in web/ and commit both`,
    );
    process.exitCode = 1;
  }
  const bytes = readdirSync(built).reduce((sum, name) => sum + gzipSync(read(built, name)).length, 0);
  console.log(`the page has ${bytes} bytes, compressed`);
  if (bytes >= BYTES_MAX) {
    console.error(`the page must stay under ${BYTES_MAX} bytes: remove code or a dependency`);
    process.exitCode = 1;
  }
} finally {
  rmSync(built, { recursive: true });
}
