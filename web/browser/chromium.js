// Starts Chromium for the tests of the page and of the manual's site.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { chromium } from "playwright-core";

/** Long enough for a heavily loaded machine. Waits end as soon as their condition holds. */
export const TIMEOUT_MS = 60_000;

/** Prefers the headless shell. It builds no browser window for each test, and needs less than half the CPU time. */
function findChromium() {
  if (process.env.TIDINGS_CHROMIUM) return process.env.TIDINGS_CHROMIUM;
  const folders = (process.env.PATH ?? "").split(delimiter);
  const names = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"];
  const path = names.flatMap((name) => folders.map((folder) => join(folder, name))).find(existsSync);
  assert(path, "cannot find chromium in PATH: install it, or set TIDINGS_CHROMIUM to its path");
  return path;
}

/** Starts Chromium without its background requests. */
export async function launch(args = []) {
  return chromium.launch({
    executablePath: findChromium(),
    timeout: TIMEOUT_MS,
    args: [
      "--disable-gpu",
      "--disable-quic",
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
      ...args,
    ],
  });
}
