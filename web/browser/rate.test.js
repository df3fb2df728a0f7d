// Measures frame times and memory of the page while ten thousand events arrive per second. `TIDINGS_PAGE_SECONDS=60`
// measures for a minute and also asserts limits of the frame times, which hold only on an otherwise idle machine.
// Run it in `web/`, with a release build at `TIDINGS_ADDR`.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { launch, numberedEvents, openPage, publish, waitUntil } from "./harness.js";

const SECONDS = Number(process.env.TIDINGS_PAGE_SECONDS ?? 3);
const IS_MEASURED = process.env.TIDINGS_PAGE_SECONDS !== undefined;
const EVENTS_PER_SECOND = 10_000;
/** Events in one request. */
const BATCH = 500;

let browser;
before(async () => {
  browser = await launch(["--enable-precise-memory-info", "--js-flags=--expose-gc"]);
});
after(() => browser?.close());

test("a page keeps up with ten thousand events a second", { timeout: 600_000 }, async (context) => {
  const page = await openPage(browser, "/?topic=Flood", { viewport: { width: 1440, height: 900 } });
  await page
    .getByRole("status")
    .filter({ hasText: /^Live$/ })
    .waitFor();
  const heap = () =>
    page.evaluate(() => {
      globalThis.gc?.();
      return performance.memory.usedJSHeapSize;
    });
  const before = await heap();
  await page.evaluate(() => {
    const seen = { frames: 0, longest: 0, over50: 0, tasks: [] };
    globalThis.seen = seen;
    let last = performance.now();
    const look = (now) => {
      seen.frames++;
      seen.longest = Math.max(seen.longest, now - last);
      if (now - last > 50) seen.over50++;
      last = now;
      requestAnimationFrame(look);
    };
    requestAnimationFrame(look);
    new PerformanceObserver((list) =>
      seen.tasks.push(...list.getEntries().map(({ duration }) => Math.round(duration))),
    ).observe({ type: "longtask" });
  });

  const began = performance.now();
  const total = SECONDS * EVENTS_PER_SECOND;
  const waiting = new Set();
  let most = 0;
  for (let sent = 0; sent < total; sent += BATCH) {
    const due = (sent / EVENTS_PER_SECOND) * 1000 - (performance.now() - began);
    if (due > 0) await new Promise((resolve) => setTimeout(resolve, due));
    const answer = publish(numberedEvents("Flood", BATCH, sent + 1)).finally(() => waiting.delete(answer));
    waiting.add(answer);
    if (waiting.size > 20) await Promise.race(waiting);
    if (sent % (10 * EVENTS_PER_SECOND) === 0) most = Math.max(most, await heap());
  }
  await Promise.all(waiting);
  const took = (performance.now() - began) / 1000;
  const newest = () => page.locator(".line:visible").first().getAttribute("data-key");
  const left = new Set(Array.from({ length: 20 * BATCH }, (_, at) => `${total - at}`));
  await waitUntil("the last events are in view", async () => left.has(await newest()));
  const seen = await page.evaluate(() => globalThis.seen);
  most = Math.max(most, await heap());
  const elements = await page.evaluate(() => document.querySelectorAll("*").length);
  const mebibytes = (bytes) => (bytes / (1 << 20)).toFixed(1);
  context.diagnostic(
    `${total} events in ${took.toFixed(1)} s; ${seen.frames} frames, the longest ${seen.longest.toFixed(0)} ms, ${seen.over50} over 50 ms; ` +
      `tasks over 50 ms: ${seen.tasks.length}${seen.tasks.length ? ` (${Math.max(...seen.tasks)} ms)` : ""}; memory ${mebibytes(before)} MiB before, ${mebibytes(most)} MiB at most`,
  );
  // A page that kept every event would exceed both limits within seconds.
  assert(elements < 3000, `the page has ${elements} elements`);
  assert(most - before < 200 * (1 << 20), `the memory use grew by ${mebibytes(most - before)} MiB`);
  if (IS_MEASURED) assert.equal(seen.over50, 0);
  await page.done();
});
