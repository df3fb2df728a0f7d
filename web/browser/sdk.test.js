// The package in `sdk/typescript` in a browser.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";

import { agent, launch, publish, requireEnv, startProxy } from "./harness.js";

/** The agent permits pages of this origin to read. */
const otherOrigin = requireEnv("TIDINGS_OTHER_ADDR");
const dist = fileURLToPath(new URL("../../sdk/typescript/dist/", import.meta.url));

let browser;

before(async () => {
  browser = await launch();
});

after(async () => browser?.close());

/** Opens a page of an origin, with the package as `window.tidings`. */
async function openPageWithPackage(origin) {
  const page = await browser.newPage();
  await page.route(`${origin}/app/*`, (route) => {
    const name = new URL(route.request().url()).pathname.replace("/app/", "");
    return route.fulfill({ contentType: "text/javascript", path: dist + name });
  });
  // The agent itself sends the page: browsers restrict pages that do not come from this machine.
  await page.goto(`${origin}/v1/health/live`);
  await page.evaluate(async () => {
    window.tidings = await import("/app/index.js");
  });
  // While a route exists, the browser does not ask the agent for permission to write.
  await page.unrouteAll();
  return page;
}

test("a page of the agent's origin publishes, and follows across a lost connection", async (t) => {
  const proxy = await startProxy();
  t.after(() => proxy.close());
  const page = await openPageWithPackage(proxy.address);
  const first = await page.evaluate(async () => {
    const client = new window.tidings.Client();
    const index = await client.publish("Sdk", "Sent", "a", { size: 7 });
    await client.statePut("SdkState", "k", { size: 8 });
    const entry = await client.stateGet("SdkState", "k");
    window.frames = client.subscribe(["Sdk"], { after: index - 1 });
    const { value: frame } = await window.frames.next();
    return { isSame: frame.Index === index, sizes: [frame.Events[0].Payload.size, entry.Payload.size] };
  });
  assert.deepEqual(first, { isSame: true, sizes: [7, 8] });
  proxy.cut();
  for (const Key of ["b", "c"]) await publish([{ Topic: "Sdk", Type: "Sent", Key }]);
  proxy.restore();
  const rest = await page.evaluate(async () => {
    const { frames } = window;
    const keys = [await frames.next(), await frames.next()].map(({ value }) => value.Events[0].Key);
    await frames.return();
    return keys;
  });
  assert.deepEqual(rest, ["b", "c"]);
});

test("a page of a permitted origin follows, and learns why it cannot publish", async () => {
  const index = await publish([{ Topic: "Sdk", Type: "Sent", Key: "d" }]);
  const page = await openPageWithPackage(otherOrigin);
  const seen = await page.evaluate(
    async ([agent, index]) => {
      const client = new window.tidings.Client({ addresses: agent, timeoutMs: 60_000 });
      const frames = client.subscribe(["Sdk"], { after: index - 1 });
      const { value: frame } = await frames.next();
      const { timeline } = frames;
      await frames.return();
      // The publication is repeated until its time limit.
      const impatient = new window.tidings.Client({ addresses: agent, timeoutMs: 3_000 });
      const error = await impatient.publish("Sdk", "Sent").catch((error) => error.message);
      return { key: frame.Events[0].Key, hasTimeline: Boolean(timeline), error };
    },
    [agent, index],
  );
  assert.deepEqual([seen.key, seen.hasTimeline], ["d", true]);
  assert.match(seen.error, /http\.cors_origins has their origin, and cannot write/);
});
