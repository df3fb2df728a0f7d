// Shared by the tests: opens the page, and publishes events to a running agent.
import assert from "node:assert/strict";
import { connect, createServer } from "node:net";

import { launch, TIMEOUT_MS } from "./chromium.js";

export { launch, TIMEOUT_MS };

/** URL of the agent under test. */
export const agent = requireEnv("TIDINGS_ADDR");

/** The list of all events. */
export const TIMELINE = "/?view=timeline";

/** The URL or token in an environment variable, without a slash at its end. */
export function requireEnv(name) {
  const value = process.env[name];
  assert(value, `${name} is not set: run the tests with \`cargo xtask interop page\``);
  return value.replace(/\/$/, "");
}

/** Opens the page. Its method `done` closes it, and fails on errors, dialogs and requests to other servers.
 * `init` is a script that runs before the page loads. `members` are shown in addition to those of the pool; the array may
 * change. With `hasClock`, the test can move the page's clock forward. */
export async function openPage(browser, path = TIMELINE, { at = agent, init, members, hasClock, ...options } = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, timezoneId: "UTC", ...options });
  context.setDefaultTimeout(TIMEOUT_MS);
  const page = await context.newPage();
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (message) => {
    // Some tests cause failed requests on purpose.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
      faults.push(message.text());
  });
  page.on("dialog", (dialog) => {
    faults.push(`dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  page.on("request", (request) => {
    if (!request.url().startsWith(at)) faults.push(`request to another server: ${request.url()}`);
  });

  if (hasClock) await page.clock.install();
  if (init) await page.addInitScript(init);
  if (members) await page.route(/\/v1\/state\/Member\?/, (route) => addMembers(route, members));
  await page.goto(at + path);
  return Object.assign(page, {
    async done() {
      await context.close();
      assert.deepEqual(faults, []);
    },
  });
}

/** Only the agent itself can change its members. */
async function addMembers(route, members) {
  const url = new URL(route.request().url());
  // The response must not wait for a change of the real members.
  url.searchParams.delete("index");
  const response = await route.fetch({ url: url.href });
  const added = members.map((Payload, at) => ({ Topic: "Member", Namespace: "", Key: `added-${at}`, Payload }));
  await route.fulfill({ response, json: [...(await response.json()), ...added] });
}

/** Publishes each event as its own frame. Returns the index of the last one. */
export async function publish(events, at = agent) {
  const body = events.map((event) => `${JSON.stringify(event)}\n`).join("");
  const response = await fetch(`${at}/v1/events`, {
    method: "POST",
    headers: { "Content-Type": "application/x-ndjson" },
    body,
  });
  const answers = (await response.text())
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  for (const answer of answers) assert(answer.Index > 0, JSON.stringify(answer));
  return answers.at(-1).Index;
}

/** Creates `count` events of a topic, with the keys `1`, `2`, … */
export function numberedEvents(topic, count, from = 1) {
  return Array.from({ length: count }, (_, at) => ({
    Topic: topic,
    Type: "Counted",
    Key: `${from + at}`,
    Payload: { number: from + at },
  }));
}

/** Waits until the list shows the newest events and follows new ones. */
export async function isLive(page) {
  let status = "";
  try {
    await waitUntil("the page is live", async () => {
      status = await page.locator(".status-text").textContent();
      return status === "Live";
    });
  } catch (error) {
    throw new Error(`${error.message}; its status is ${status}`);
  }
}

/** The key of the event that the keyboard has selected. */
export function selectedKey(page) {
  return page.locator(".line.active").getAttribute("data-key");
}

/** Keys of the rendered events, from top to bottom. */
export async function listedKeys(page) {
  return page.evaluate(() => [...document.querySelectorAll(".line:not([hidden])")].map((line) => line.dataset.key));
}

/** Waits until the list has exactly the events with these keys, which are separated by commas. */
export async function isListed(page, expected) {
  let keys;
  try {
    await waitUntil(`the events ${expected} are listed`, async () => {
      keys = (await listedKeys(page)).join();
      return keys === expected;
    });
  } catch (error) {
    throw new Error(`${error.message}; the list has ${keys}`);
  }
}

/** Unfolds the fields of the exact filter. */
export function showFilters(page) {
  return page.getByRole("button", { name: "Filters", expanded: false }).click();
}

/** Key and time of the first visible event. The list also renders some lines above it. */
export async function topEvent(page) {
  return page.getByRole("listbox").evaluate((list) => {
    const { left, top } = list.getBoundingClientRect();
    const line = document.elementFromPoint(left + 200, top + 10)?.closest(".line");
    return { key: line?.dataset.key, time: line?.querySelector(".time").title };
  });
}

/** Polls a condition until it returns a truthy value, and returns that. */
export async function waitUntil(description, condition) {
  const began = performance.now();
  for (;;) {
    const answer = await condition();
    if (answer) return answer;
    assert(performance.now() - began < TIMEOUT_MS, `timed out waiting until ${description}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** A TCP proxy to the agent, whose connections can be cut and restored. */
export async function startProxy() {
  const { hostname, port } = new URL(agent);
  const sockets = new Set();
  let isCut = false;
  const server = createServer((near) => {
    if (isCut) return near.destroy();
    const far = connect(Number(port), hostname);
    for (const [one, other] of [
      [near, far],
      [far, near],
    ]) {
      sockets.add(one);
      one.pipe(other);
      one.on("error", () => other.destroy());
      one.on("close", () => {
        sockets.delete(one);
        other.destroy();
      });
    }
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    address: `http://127.0.0.1:${server.address().port}`,
    cut() {
      isCut = true;
      for (const socket of sockets) socket.destroy();
    },
    restore() {
      isCut = false;
    },
    close() {
      this.cut();
      server.close();
    },
  };
}
