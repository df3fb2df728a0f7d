// Finding events by words, fields and times.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { isListed, isLive, launch, numberedEvents, openPage, publish, showFilters, waitUntil } from "./harness.js";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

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
  await isListed(page, "shop-7/blue");
  await page.getByText("with rollout anywhere").waitFor();
  await page.getByText("1 event", { exact: true }).waitFor();
  const search = page.getByLabel("Search", { exact: true });
  await search.fill("OP-7");
  await isListed(page, "shop-7/blue");
  await search.fill("shop");
  await isListed(page, "mailer,shop-7/blue");
  await search.fill('"connection refused"');
  await isListed(page, "mailer");
  await search.fill("shop -key:mail");
  await isListed(page, "shop-7/blue");
  await page.getByRole("button", { name: "without mail in the key" }).click();
  await isListed(page, "mailer,shop-7/blue");
  await search.fill("rollout");
  await page.getByRole("button", { name: "Only topic Rollout" }).click();
  await isListed(page, "shop-7/blue");
  assert.equal(new URL(page.url()).search, "?topic=Rollout");
  // New events are searched as well.
  await search.fill("GREEN");
  await page.getByRole("heading", { name: "No events match" }).waitFor();
  await publish([
    { Topic: "Rollout", Type: "Started", Key: "no" },
    { Topic: "Rollout", Type: "Started", Key: "new", Payload: { colour: "green" } },
  ]);
  await isListed(page, "new");
  await page.done();
});

test("an exact field accepts a topic in another case, and an empty list leads to the search", async () => {
  await publish([{ Topic: "Release", Type: "Done", Key: "exactly" }]);
  const page = await openPage(browser, "/?topic=Release");
  await isLive(page);
  await showFilters(page);
  await page.getByRole("search").getByLabel("Topic", { exact: true }).fill("release");
  await page.getByRole("search").getByLabel("Key", { exact: true }).fill("exact");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Search all events for Release exact" }).click();
  await isListed(page, "exactly");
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
  await isListed(page, "first");
  await page.getByText(/^Searching older events/).waitFor({ state: "detached" });
  await page.done();
});

test("the server decides what a search for whole words finds", async () => {
  await publish([
    { Topic: "Memory", Type: "Told", Key: "killed", Payload: { reason: "OOM Killed" } },
    { Topic: "Memory", Type: "Told", Key: "fine", Payload: { oom_killed: false, app: "chatroom" } },
  ]);
  const page = await openPage(browser, "/?topic=Memory&search=OOM");
  await isListed(page, "fine,killed");
  await page.getByLabel("Search", { exact: true }).fill("exact:OOM");
  await isListed(page, "killed");
  await page.getByText("with OOM in a value, as a whole word, in this case").waitFor();
  const highlighted = async () => (await page.locator(".line:visible mark").allTextContents()).join();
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
  await isListed(page, "a4,a3,a2,a1");
  const failed = page.locator('.line:visible[data-severity="error"]');
  assert.deepEqual(await failed.locator(".node").allTextContents(), ["worker-1-a", "worker-1"]);
  for (const sentence of await failed.locator(".summary").allTextContents()) {
    assert.match(sentence, /^Allocation web\.app\[0\]: failed/);
  }
  await page.getByRole("option", { name: /^Error: Allocation web.*worker-1\b(?!-)/ }).click();
  await page.getByRole("definition").filter({ hasText: "web.app[0]" }).waitFor();
  await page.getByRole("button", { name: "Filter by affected node" }).click();
  await isListed(page, "a4,a1");
  assert.equal(await page.getByRole("search").getByLabel("Node", { exact: true }).inputValue(), "worker-1");
  await page.getByLabel("Search", { exact: true }).fill("severity:error");
  await isListed(page, "a1");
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
  await isListed(page, "late,first");
  await page.getByText("Complete", { exact: true }).waitFor();
  await goTo("yesterday 14:30..");
  await isListed(page, "now,end");
  await isLive(page);
  await publish([at("before", "14:10:00"), at("after", "14:40:00")]);
  await isListed(page, "after,now,end");
  await page.done();
});

test("a match is visible wherever the event has it, at every width", async () => {
  const padding = "and so on ".repeat(30);
  const id = "0f6c1b2e-77aa-4c3d-9e10-5eed5eed5eed";
  const event = (Key, Payload) => ({ Topic: "Marked", Type: "Told", Key, Payload });
  await publish([
    event("end", { text: `${padding} quota ${padding} 5eed5eed` }),
    event("deep", { first: padding.repeat(3), inner: { list: [{ cause: `${padding} QUOTA ${padding}` }] }, id }),
    event(id, { text: `${padding} quota` }),
  ]);
  const page = await openPage(browser, "/?topic=Marked&search=quota+5eed5eed");
  await isListed(page, `${id},deep,end`);
  /** For each line, the marked texts that nothing covers or cuts off. */
  const visibleMarks = () =>
    page.locator(".line:visible .summary").evaluateAll((cells) =>
      cells.map((cell) => {
        const isWhole = (mark) => {
          const { left, right, top, height } = mark.getBoundingClientRect();
          const ends = [left + 1, right - 1].map((x) => document.elementFromPoint(x, top + height / 2));
          return mark.scrollWidth <= mark.clientWidth && ends.every((element) => element === mark);
        };
        const texts = [...cell.querySelectorAll("mark")].filter(isWhole).map((mark) => mark.textContent.toLowerCase());
        return [...new Set(texts)].sort().join();
      }),
    );
  for (const width of [1280, 700, 360]) {
    await page.setViewportSize({ width, height: 800 });
    await waitUntil(`both words are visible in each line at ${width}`, async () =>
      (await visibleMarks()).every((marks) => marks === "5eed5eed,quota"),
    );
  }
  await page.done();
});
