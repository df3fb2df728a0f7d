// The timeline view, operated by mouse and keyboard.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import {
  isLive,
  launch,
  listedKeys,
  numberedEvents,
  openPage,
  publish,
  showFilters,
  startProxy,
  topEvent,
  waitUntil,
} from "./harness.js";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** Scrolls from the top of the list down to an event, a screen at a time. Returns the keys that were rendered. */
async function keysDownTo(page, last) {
  const found = await page.waitForFunction((last) => {
    const list = document.querySelector(".list");
    const lines = [...list.querySelectorAll(".line:not([hidden])")];
    if (globalThis.found === undefined) {
      globalThis.found = new Set();
      list.scrollTo(0, 0);
      return false;
    }
    // The list has not yet drawn this position.
    const { top, bottom } = list.getBoundingClientRect();
    const isDrawn = (y) => lines.some((line) => Math.abs(line.getBoundingClientRect().top - y) <= line.offsetHeight);
    if (!isDrawn(top) || !isDrawn(bottom - 1)) return false;
    for (const line of lines) globalThis.found.add(line.dataset.key);
    list.scrollBy(0, list.clientHeight);
    return globalThis.found.has(last) && [...globalThis.found];
  }, last);
  return new Set(await found.jsonValue());
}

test("new events appear at the top", async () => {
  await publish(numberedEvents("Live", 3));
  const page = await openPage(browser, "/?topic=Live");
  await isLive(page);
  assert.deepEqual(await listedKeys(page), ["3", "2", "1"]);
  await publish(numberedEvents("Live", 2, 4));
  await publish(numberedEvents("Dead", 1));
  await waitUntil("both events are visible", async () => (await listedKeys(page)).length === 5);
  assert.deepEqual(await listedKeys(page), ["5", "4", "3", "2", "1"]);
  await page.done();
});

test("paused list stays in place and loses no events", async () => {
  await publish(numberedEvents("Held", 50));
  const page = await openPage(browser, "/?topic=Held");
  await isLive(page);
  await page.keyboard.press("Space");
  await page.getByRole("status").filter({ hasText: "Paused" }).waitFor();
  const seen = (await listedKeys(page)).slice(0, 10);
  await publish(numberedEvents("Held", 300, 51));
  await page.getByRole("button", { name: "300 new" }).waitFor();
  const top = async () => (await topEvent(page)).key;
  assert.equal(await top(), seen[0]);
  await page.getByRole("button", { name: "300 new" }).click();
  await waitUntil("the newest event is visible", async () => (await top()) === "350");
  assert.equal((await keysDownTo(page, "1")).size, 350);
  await page.done();
});

test("page reconnects and catches up after a lost connection", async () => {
  const proxy = await startProxy();
  try {
    await publish(numberedEvents("Cut", 2));
    const page = await openPage(browser, "/?topic=Cut", { at: proxy.address });
    await isLive(page);
    proxy.cut();
    await page
      .getByRole("status")
      .filter({ hasText: /^Disconnected/ })
      .waitFor();
    await publish(numberedEvents("Cut", 3, 3));
    proxy.restore();
    await isLive(page);
    await waitUntil("the missed events are visible", async () => (await listedKeys(page)).length === 5);
    assert.deepEqual(await listedKeys(page), ["5", "4", "3", "2", "1"]);
    await page.done();
  } finally {
    proxy.close();
  }
});

/** A line without a sentence begins with its type. */
const listedTypes = async (page) =>
  (await page.locator(".line:visible .summary").allTextContents()).map((text) => text.split(" ")[0]);

test("the URL contains the filter", async () => {
  await publish([
    { Topic: "Filtered", Type: "A", Key: "web:1", Node: "n7", Namespace: "ops", Payload: { version: 7 } },
    { Topic: "Filtered", Type: "B", Key: "web:1", Node: "n7", Namespace: "ops", Payload: { version: 3 } },
    { Topic: "Filtered", Type: "C", Key: "web:1", Node: "n8", Namespace: "ops", Payload: { version: 7 } },
    { Topic: "Filtered", Type: "D", Key: "api", Node: "n7", Namespace: "ops", Payload: { version: 7 } },
    { Topic: "Filtered", Type: "E", Key: "web:1", Node: "n7", Namespace: "default", Payload: { version: 7 } },
  ]);
  const page = await openPage(browser);
  await showFilters(page);
  const enter = async (label, text) => {
    await page.getByRole("search").getByLabel(label, { exact: true }).fill(text);
    await page.keyboard.press("Enter");
  };
  await enter("Topic", "Filtered");
  await enter("Key", "web:1");
  await enter("Namespace", "ops");
  await enter("Node", "n7");
  await enter("Expression", "Payload.version > 5");
  const types = () => listedTypes(page);
  await waitUntil("one event is left", async () => (await types()).join() === "A");
  const address = new URL(page.url());
  assert.equal(address.searchParams.get("filter"), "Payload.version > 5");
  await page.goBack();
  await waitUntil("the previous filter applies again", async () => (await types()).length === 2);
  await page.done();

  const other = await openPage(browser, address.pathname + address.search);
  await isLive(other);
  assert.deepEqual(await listedTypes(other), ["A"]);
  assert.equal(await other.getByRole("search").getByLabel("Node", { exact: true }).inputValue(), "n7");
  await other.getByLabel("Expression", { exact: true }).fill("Payload.version >");
  await other.keyboard.press("Enter");
  // The error message of the server.
  await other
    .getByRole("status")
    .filter({ hasText: /expression|filter|syntax/i })
    .waitFor();
  await other.getByRole("button", { name: "Clear" }).click();
  await isLive(other);
  await other.done();
});

test("an event can be opened by keyboard", async () => {
  const events = [
    { Topic: "Opened", Type: "Begun", Key: "job", Payload: { id: 1 } },
    { Topic: "Opened", Type: "Other", Key: "else", Payload: null },
  ];
  await publish([
    ...events,
    {
      Events: [
        { Topic: "Opened", Type: "Ended", Key: "job", Payload: { id: 2, list: [1, { deep: true }] } },
        { Topic: "Remark", Type: "Noted", Key: "ada" },
      ],
    },
  ]);
  const page = await openPage(browser, "/?topic=Opened");
  await isLive(page);
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowUp");
  await page.keyboard.press("Enter");
  const detail = page.getByRole("region", { name: /^Event \d/ });
  await detail.getByRole("heading", { name: "Ended" }).waitFor();
  await detail.getByText("deep", { exact: true }).waitFor();
  await detail.getByText("Other events at this index (1)").waitFor();
  const past = detail.getByRole("list").last().getByRole("button");
  await waitUntil("the key's history is loaded", async () => (await past.count()) === 2);
  assert.match(await past.last().textContent(), /Begun/);
  await past.last().press("Enter");
  await detail.getByRole("heading", { name: "Begun" }).waitFor();
  await page.keyboard.press("Escape");
  await detail.waitFor({ state: "detached" });
  await page.done();
});

test("large and decimal numbers are shown unchanged", async () => {
  const body = '{"Topic":"Exact","Type":"T","Key":"k","Payload":{"id":9582305216543619062,"price":1.10}}';
  const { TIDINGS_ADDR } = process.env;
  const response = await fetch(`${TIDINGS_ADDR}/v1/events`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body,
  });
  assert.equal(response.status, 200);
  const page = await openPage(browser, "/?topic=Exact");
  await page.locator(".line").first().click();
  await page.getByText("9582305216543619062").waitFor();
  await page.getByText("1.10", { exact: true }).waitFor();
  await page.done();
});

test("the list jumps to a time or index and back", async () => {
  const began = Date.parse("2021-01-01T00:00:00Z");
  const events = numberedEvents("Long", 3000).map((event, at) => ({
    ...event,
    Time: new Date(began + at * 1000).toISOString(),
  }));
  const last = await publish(events);
  const page = await openPage(browser, "/?topic=Long");
  await isLive(page);
  await page.getByLabel("Go to").fill("2021-01-01 00:10");
  await page.keyboard.press("Enter");
  await waitUntil("the events before that time are visible", async () => (await listedKeys(page)).includes("600"));
  assert.match((await topEvent(page)).time, /2021-01-01 00:09:59/);
  await page.getByLabel("Go to").fill(`${last - 1500}`);
  await page.keyboard.press("Enter");
  await waitUntil("the event at that index is visible", async () => (await listedKeys(page)).includes("1500"));
  // Scroll up to the newest event. The list loads newer pages, and then follows.
  const list = page.getByRole("listbox");
  await waitUntil("the newest event is visible", async () => {
    await list.evaluate((list) => list.scrollBy(0, -5000));
    return (await listedKeys(page)).includes("3000");
  });
  await publish(numberedEvents("Long", 1, 3001));
  await waitUntil("the list follows new events", async () => {
    await list.evaluate((list) => list.scrollTo(0, 0));
    return (await listedKeys(page)).includes("3001");
  });
  await page.done();
});

test("a time range is part of the URL and can be removed", async () => {
  const began = Date.parse("2022-01-01T00:00:00Z");
  const events = numberedEvents("Ranged", 1000).map((event, at) => ({
    ...event,
    Time: new Date(began + at * 1000).toISOString(),
  }));
  await publish(events);
  const page = await openPage(browser, "/?topic=Ranged");
  await isLive(page);
  await page.getByLabel("Go to").fill("2022-01-01 00:05 .. 2022-01-01 00:10");
  await page.keyboard.press("Enter");
  const complete = (page) =>
    page
      .getByRole("status")
      .filter({ hasText: /^Complete$/ })
      .waitFor();
  await complete(page);
  const all = async (page) => new Set([...(await keysDownTo(page, "301"))].map(Number));
  const found = await all(page);
  assert.deepEqual([found.size, Math.min(...found), Math.max(...found)], [300, 301, 600]);
  // Outside of the range.
  await publish(numberedEvents("Ranged", 1, 1001));
  const address = new URL(page.url());
  assert.equal(address.searchParams.get("until"), "2022-01-01T00:10:00.000Z");

  const other = await openPage(browser, address.pathname + address.search);
  await complete(other);
  assert.equal((await all(other)).size, 300);
  // A jump to a time after the range leads to the end of the range.
  await other.getByLabel("Go to").fill("2022-01-01 00:07");
  await other.keyboard.press("Enter");
  await waitUntil("the event before that time is at the top", async () => (await topEvent(other)).key === "420");
  await other.getByLabel("Go to").fill("2022-01-02");
  await other.keyboard.press("Enter");
  await waitUntil("the last event of the range is at the top", async () => (await topEvent(other)).key === "600");
  await other.done();

  await page.getByRole("button", { name: /^Only from .* until .*: remove the time range$/ }).press("Enter");
  await isLive(page);
  await waitUntil("the newest event is visible", async () => (await listedKeys(page))[0] === "1001");
  assert.equal(new URL(page.url()).search, "?topic=Ranged");
  await page.done();
});

test("a time range is live until its end", async () => {
  const last = await publish(numberedEvents("Open", 3));
  const page = await openPage(browser, "/?topic=Open");
  await isLive(page);
  await page.getByLabel("Go to").fill(`${last}..`);
  await page.keyboard.press("Enter");
  await waitUntil("only the last event is left", async () => (await listedKeys(page)).join() === "3");
  await isLive(page);
  await publish(numberedEvents("Open", 1, 4));
  await waitUntil("the new event is visible", async () => (await listedKeys(page)).join() === "4,3");
  await page.done();

  const until = new Date(Date.now() + 600_000).toISOString();
  const brief = await openPage(browser, `/?topic=Open&until=${until}`, { hasClock: true });
  await isLive(brief);
  await brief.clock.fastForward(600_000);
  await brief
    .getByRole("status")
    .filter({ hasText: /^Complete$/ })
    .waitFor();
  await publish(numberedEvents("Open", 1, 5));
  await brief.keyboard.press("Space");
  await isLive(brief);
  await waitUntil("the list follows again", async () => (await listedKeys(brief))[0] === "5");
  await brief.done();
});
