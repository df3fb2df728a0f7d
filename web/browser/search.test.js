// Finding events: the search, the chart and the colours of topics.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { isLive, launch, listedKeys, numberedEvents, openPage, publish, waitUntil } from "./harness.js";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

const listed = (page, expected) =>
  waitUntil(`the events ${expected} are visible`, async () => (await listedKeys(page)).join() === expected);

// The first test: the server finds few imported old events reliably only while few others are on the timeline.
test("the chart shows the chosen range", async () => {
  const began = Date.parse("2023-01-01T10:00:00Z");
  const events = numberedEvents("Charted", 100).map((event, at) => ({
    ...event,
    Time: new Date(began + at * 60_000).toISOString(),
  }));
  const last = await publish(events);
  const page = await openPage(browser, "/?topic=Charted");
  await isLive(page);
  const chart = page.getByRole("region", { name: "Events by topic" });
  const goTo = async (text, count, firstLabel) => {
    await page.getByLabel("Go to").fill(text);
    await page.keyboard.press("Enter");
    await chart.getByRole("img", { name: `${count} events` }).waitFor();
    await chart.getByText(firstLabel, { exact: true }).waitFor();
  };
  await goTo("2023-01-01 10:00 .. 2023-01-01 10:40", "40", "01-01 10:00");
  await goTo(`${last - 9}..${last}`, "10", "01-01 11:30:00");
  // Without a range, the chart shows the time of the list.
  await page.getByRole("button", { name: "1h" }).click();
  await goTo("2023-01-01 10:30", "60", "01-01 10:00");

  // Dragging over the chart selects a range.
  const { x, y, width } = await chart.getByRole("img").boundingBox();
  await page.mouse.move(x + width * 0.251, y + 5);
  await page.mouse.down();
  await page.mouse.move(x + width * 0.499, y + 5);
  await page.mouse.up();
  // The chart describes the step under the pointer.
  await page.mouse.move(0, 0);
  await chart.getByRole("img", { name: "15 events in this range" }).waitFor();
  await waitUntil("the list has the same events", async () => (await listedKeys(page)).length === 15);
  await page.done();
});

test("the search finds topics, parts of keys and payloads in any case", async () => {
  await publish([
    { Topic: "Rollout", Type: "Started", Key: "shop-7/blue", Payload: { by: "ada" } },
    { Topic: "Sought", Type: "Failed", Key: "mailer", Payload: { error: "Connection refused by shop" } },
    { Topic: "Sought", Type: "Failed", Key: "other", Payload: { error: "timeout", id: 7 } },
  ]);
  const page = await openPage(browser);
  await isLive(page);
  await page.keyboard.press("/");
  await page.keyboard.type("rollout");
  await listed(page, "shop-7/blue");
  await page.getByText("with rollout anywhere").waitFor();
  await page.getByRole("img", { name: /^1 events/ }).waitFor();
  const search = page.getByLabel("Search", { exact: true });
  await search.fill("OP-7");
  await listed(page, "shop-7/blue");
  await search.fill("shop");
  await listed(page, "mailer,shop-7/blue");
  await search.fill('"connection refused"');
  await listed(page, "mailer");
  await search.fill("shop -key:mail");
  await listed(page, "shop-7/blue");
  await page.getByRole("button", { name: "without mail in the key" }).click();
  await listed(page, "mailer,shop-7/blue");
  await search.fill("rollout");
  await page.getByRole("button", { name: "Only topic Rollout" }).click();
  await listed(page, "shop-7/blue");
  assert.equal(new URL(page.url()).search, "?topic=Rollout");
  // New events are searched as well.
  await search.fill("GREEN");
  await page.getByRole("heading", { name: "No events match" }).waitFor();
  await publish([
    { Topic: "Rollout", Type: "Started", Key: "no" },
    { Topic: "Rollout", Type: "Started", Key: "new", Payload: { colour: "green" } },
  ]);
  await listed(page, "new");
  await page.done();
});

test("an exact field accepts a topic in another case, and an empty list leads to the search", async () => {
  await publish([{ Topic: "Release", Type: "Done", Key: "exactly" }]);
  const page = await openPage(browser, "/?topic=Release");
  await isLive(page);
  await page.getByLabel("Topic", { exact: true }).fill("release");
  await page.getByLabel("Key", { exact: true }).fill("exact");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Search all events for Release exact" }).click();
  await listed(page, "exactly");
  await page.done();
});

test("the page shows the progress of a long search", async () => {
  await publish([{ Topic: "Deep", Type: "Needle", Key: "first" }]);
  const last = await publish(numberedEvents("Deep", 500));
  const page = await openPage(browser, "/?topic=Deep");
  await isLive(page);
  // The server reaches its time limit in the first request, and answers the next one only when the test says so.
  let proceed;
  const permitted = new Promise((resolve) => {
    proceed = resolve;
  });
  await page.route(/\/v1\/history\?.*needle/, async (route) => {
    if (route.request().url().includes("before=")) return permitted.then(() => route.fallback());
    return route.fulfill({ json: { Oldest: 1, Newest: last, From: last - 99, To: last, Frames: [], More: true } });
  });
  await page.getByLabel("Search", { exact: true }).fill("needle");
  await page.getByText(/^Searching older events, \d+% done, at index [\d,]+…$/).waitFor();
  proceed();
  await listed(page, "first");
  await page.getByText(/^Searching older events/).waitFor({ state: "detached" });
  await page.done();
});

test("the server decides what a search for whole words finds", async () => {
  await publish([
    { Topic: "Memory", Type: "Told", Key: "killed", Payload: { reason: "OOM Killed" } },
    { Topic: "Memory", Type: "Told", Key: "fine", Payload: { oom_killed: false, app: "chatroom" } },
  ]);
  const page = await openPage(browser, "/?topic=Memory&search=OOM");
  await listed(page, "fine,killed");
  await page.getByLabel("Search", { exact: true }).fill("exact:OOM");
  await listed(page, "killed");
  await page.getByText("with OOM in a value, as a whole word, in this case").waitFor();
  const highlighted = () => page.evaluate(() => [...CSS.highlights.get("search")].map(String).join());
  await waitUntil("the word is highlighted", async () => (await highlighted()) === "OOM");
  await page.done();
});

test("lines show the server's sentence, severity and node, and filters find them", async () => {
  const allocation = (Key, NodeName, ClientStatus) => ({
    Topic: "Allocation",
    Type: "AllocationUpdated",
    Key,
    Payload: { Allocation: { ID: Key, Name: "web.app[0]", JobID: "web", NodeName, ClientStatus } },
  });
  await publish([allocation("a1", "worker-1", "failed"), allocation("a2", "worker-17", "running")]);
  const page = await openPage(browser, "/?topic=Allocation");
  await isLive(page);
  // These come from the stream.
  await publish([allocation("a3", "worker-1-a", "failed"), allocation("a4", "worker-1", "running")]);
  await listed(page, "a4,a3,a2,a1");
  const failed = page.locator('.line:visible[data-severity="error"]');
  assert.deepEqual(await failed.locator(".node").allTextContents(), ["worker-1-a", "worker-1"]);
  for (const sentence of await failed.locator(".summary").allTextContents()) {
    assert.match(sentence, /^Allocation web\.app\[0\]: failed/);
  }
  await page.getByRole("option", { name: /Error:.*a1/ }).click();
  await page.getByRole("definition").filter({ hasText: "web.app[0]" }).waitFor();
  await page.getByRole("button", { name: "Filter by affected node" }).click();
  await listed(page, "a4,a1");
  assert.equal(await page.getByLabel("Node", { exact: true }).inputValue(), "worker-1");
  await page.getByLabel("Search", { exact: true }).fill("severity:error");
  await listed(page, "a1");
  await page.done();
});

test("an empty list says why the filter could not be evaluated", async () => {
  await publish([{ Topic: "Sized", Type: "Told", Payload: { size: "7" } }]);
  const page = await openPage(browser, `/?topic=Sized&filter=${encodeURIComponent("Payload.size > 6")}`);
  await page.getByRole("alert").filter({ hasText: "size" }).waitFor();
  await page.done();
});

test("a range of typed times has exactly its events, also late ones", async () => {
  const yesterday = new Date(Date.now() - 86_400_000).toISOString().slice(0, 10);
  const at = (Key, time) => ({ Topic: "Late", Type: "Told", Key, Time: `${yesterday}T${time}Z` });
  await publish([at("first", "14:00:00"), at("early", "13:59:59.999999"), at("end", "14:30:00")]);
  await publish([{ Topic: "Late", Type: "Told", Key: "now" }, at("late", "14:29:59.999999")]);
  const page = await openPage(browser, "/?topic=Late");
  await isLive(page);
  const goTo = async (text) => {
    await page.getByLabel("Go to").fill(text);
    await page.keyboard.press("Enter");
  };
  await goTo("yesterday 14:00..14:30");
  await listed(page, "late,first");
  await page.getByText("Complete", { exact: true }).waitFor();
  await goTo("yesterday 14:30..");
  await listed(page, "now,end");
  await isLive(page);
  await publish([at("before", "14:10:00"), at("after", "14:40:00")]);
  await listed(page, "after,now,end");
  await page.done();
});

test("the chart counts one found event among many", async () => {
  // More than the server counts exactly in a step.
  const many = numberedEvents("Haystack", 8000);
  many[4000].Key = "pitchfork";
  await publish(many);
  const page = await openPage(browser, "/?search=pitchfork");
  await listed(page, "pitchfork");
  await page.getByRole("img", { name: /^1 events/ }).waitFor();
  await page.done();
});

test("a topic keeps its colour in the list, the chart and the legend", async () => {
  const topics = Array.from({ length: 8 }, (_, at) => `Hue${at}`);
  const last = await publish(topics.map((Topic) => ({ Topic, Type: "T", Key: Topic })));
  // In a short range, the server counts every event instead of a sample.
  const range = `from=${last - topics.length + 1}`;
  const page = await openPage(browser, `/?${topics.map((topic) => `topic=${topic}`).join("&")}&${range}`);
  /** The colours of a topic everywhere on the page. */
  const coloursOf = async (topic) => {
    const line = page.locator(".line:visible", { hasText: topic });
    const entry = page.locator(".legend button", { hasText: topic });
    await line.waitFor();
    await entry.waitFor();
    return [await line.getAttribute("data-colour"), await entry.getAttribute("data-colour")];
  };
  const colours = new Map();
  for (const topic of topics) {
    const [one, other] = await coloursOf(topic);
    assert.equal(one, other, topic);
    colours.set(topic, one);
  }
  assert.equal(new Set(colours.values()).size, 8);
  for (const topic of topics.toReversed()) {
    await page.goto(page.url().replace(/\?.*/, `?topic=${topic}&${range}`));
    assert.deepEqual(await coloursOf(topic), [colours.get(topic), colours.get(topic)]);
    await waitUntil("the bar has the same colour", async () => {
      const bars = await page.locator(".chart rect").evaluateAll((bars) => bars.map((bar) => bar.dataset.colour));
      return bars.length > 0 && bars.every((colour) => colour === colours.get(topic));
    });
  }
  await page.done();
});

test("the chart counts a selected topic that is rare among many", async () => {
  const many = Array.from({ length: 80 }, (_, at) => ({ Topic: `Many${at % 40}`, Type: "T" }));
  const last = await publish([...many, { Topic: "Rare", Type: "T" }]);
  const page = await openPage(browser, `/?topic=Rare&from=${last - many.length}`);
  await page.getByRole("img", { name: /^1 events/ }).waitFor();
  await page.done();
});
