// The other views, the token dialog, and the accessibility and layout of every view.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { after, before, test } from "node:test";

import { checkAppearance, redrawn } from "./appearance.js";
import {
  agent,
  launch,
  numberedEvents,
  openPage,
  publish,
  requireEnv,
  showFilters,
  TIMELINE,
  waitUntil,
} from "./harness.js";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

const put = async (path, body) => {
  const response = await fetch(agent + path, {
    method: "PUT",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
  });
  assert.equal(response.status, 200, await response.text());
};

test("members and servers are listed", async () => {
  const members = [];
  const page = await openPage(browser, "/?view=members", { members });
  await page.getByRole("cell", { name: "alive" }).first().waitFor();
  // The page shows the change without a reload.
  members.push({ Name: "elsewhere", Addr: "10.0.0.9:7946", Status: "failed", Tags: { role: "db" } });
  await page.getByRole("cell", { name: "failed" }).waitFor();
  await page.getByLabel("Find members").fill("role");
  await waitUntil("the search finds one member", async () => (await page.locator("tbody tr").count()) === 1);
  members.pop();
  await page.getByText("No member has this text").waitFor();
  await page.getByRole("link", { name: "Servers" }).click();
  await page.getByRole("cell", { name: "leader" }).waitFor();
  const { Version, Commit } = await (await fetch(`${agent}/v1/status`)).json();
  await page.getByText(`runs tidings ${Version}${Commit === undefined ? "" : ` (${Commit})`}.`).waitFor();
  await page.done();
});

test("a state entry links to its history", async () => {
  await put("/v1/state/Shelf/book/1", { title: "one" });
  await put("/v1/state/Shelf/book/1", { title: "two" });
  await put("/v1/state/Shelf/cup", {});
  const page = await openPage(browser, "/?view=state&of=Shelf");
  await page.getByRole("button", { name: /book\/1/ }).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("OK/");
  await waitUntil("one entry is left", async () => (await page.locator(".entries li").count()) === 1);
  await page.getByRole("button", { name: /book\/1/ }).click();
  await page.getByRole("button", { name: "Show history" }).click();
  await waitUntil("both changes are visible", async () => (await page.locator(".line:visible").count()) === 2);
  assert.equal(new URL(page.url()).searchParams.get("key"), "book/1");
  await page.done();
});

test("a webhook can be replayed from the page", async () => {
  const received = [];
  const receiver = createServer((request, response) => {
    let body = "";
    request.on("data", (part) => (body += part));
    request.on("end", () => {
      received.push(JSON.parse(body).Key);
      response.end();
    });
  });
  await new Promise((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  try {
    const url = `http://127.0.0.1:${receiver.address().port}/events`;
    await put("/v1/webhooks/replayed", { Url: url, Topics: ["Replayed"] });
    const first = (await publish(numberedEvents("Replayed", 3))) - 2;
    await waitUntil("all events were delivered", () => received.length === 3);
    const page = await openPage(browser, "/?view=deliveries");
    const line = page.getByRole("row", { name: /replayed/ });
    await line.getByRole("button", { name: "Replay…" }).click();
    await page.getByLabel("Replay replayed from").fill(`${first + 1}`);
    await page.keyboard.press("Enter");
    await waitUntil("two events were delivered again", () => received.length === 5);
    assert.deepEqual(received, ["1", "2", "3", "2", "3"]);
    await page.done();
  } finally {
    await fetch(`${agent}/v1/webhooks/replayed`, { method: "DELETE" });
    receiver.closeAllConnections();
    receiver.close();
  }
});

test("a webhook opens to its attempts, whose events can be sent again", async () => {
  const body = `<img src=x onerror="window.owned=1">\u202eno`;
  let isBroken = true;
  const received = [];
  const receiver = createServer((request, response) => {
    let event = "";
    request.on("data", (part) => (event += part));
    request.on("end", () => {
      if (!isBroken) received.push(JSON.parse(event).Key);
      response.statusCode = isBroken ? 422 : 200;
      response.end(isBroken ? body : "");
    });
  });
  await new Promise((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  try {
    const url = `http://127.0.0.1:${receiver.address().port}/events`;
    await put("/v1/webhooks/tried", { Url: url, Topics: ["Tried"], GiveUpOn: [422] });
    await publish(numberedEvents("Tried", 1));
    const page = await openPage(browser, "/?view=deliveries");
    await page.getByRole("link", { name: "tried" }).press("Enter");
    const attempts = page.getByRole("region", { name: "Attempts of tried" });
    await attempts.getByRole("cell", { name: "422", exact: true }).waitFor();
    await page.getByRole("link", { name: "All webhooks" }).click();
    // A click anywhere in the row has the same effect.
    await page.getByRole("row", { name: /tried/ }).getByText("delivering").or(page.getByText("failing")).click();
    assert.equal(new URL(page.url()).search, "?view=deliveries&webhook=tried");

    await attempts.getByRole("cell", { name: "422", exact: true }).click();
    await attempts.getByRole("region", { name: "Sent" }).getByText("Counted").waitFor();
    const answer = attempts.getByRole("region", { name: "Answer" });
    await answer.getByText("it answered 422 Unprocessable Entity").waitFor();
    await answer.getByText(`<img src=x onerror="window.owned=1">\\u{202e}no`).waitFor();
    assert.equal(await page.evaluate(() => globalThis.owned), undefined);
    // The address leads to the same attempt.
    await page.reload();
    await answer.getByText("it answered 422 Unprocessable Entity").waitFor();

    isBroken = false;
    await attempts.getByRole("button", { name: "Send again" }).click();
    await waitUntil("the event was sent again", () => received.length === 1);
    await attempts.getByRole("cell", { name: "200", exact: true }).waitFor();
    await attempts.getByLabel("Only failed").check();
    await attempts.getByRole("cell", { name: "200", exact: true }).waitFor({ state: "detached" });

    // Once there are no dead letters, there is nothing to retry.
    const retry = page.getByRole("button", { name: "Retry 1 dead-lettered event" });
    await retry.click();
    await waitUntil("the dead letter was sent again", () => received.length === 2);
    await retry.waitFor({ state: "detached" });
    await page.getByRole("button", { name: "Test" }).click();
    await page.getByText("tried accepted the test event with 200.").waitFor();
    await page.done();
  } finally {
    await fetch(`${agent}/v1/webhooks/tried`, { method: "DELETE" });
    receiver.closeAllConnections();
    receiver.close();
  }
});

test("the page asks for a token if the server requires one", async () => {
  const at = requireEnv("TIDINGS_CLOSED_ADDR");
  const page = await openPage(browser, TIMELINE, { at });
  const enter = async (token) => {
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
  };
  await page.getByRole("heading", { name: "This server requires a token" }).waitFor();
  await enter("wrong");
  await page.getByText(/The server rejected the token/).waitFor();
  await enter(requireEnv("TIDINGS_CLOSED_TOKEN"));
  await page
    .getByRole("status")
    .filter({ hasText: /^Live$/ })
    .waitFor();
  await page.reload();
  await page
    .getByRole("status")
    .filter({ hasText: /^Live$/ })
    .waitFor();
  assert(!page.url().includes("oken"), page.url());
  await page.done();
});

/** Publishes realistic events for the screenshots. */
async function publishSampleEvents() {
  const now = Date.now();
  const templates = [
    [
      "Allocation",
      "AllocationStarted",
      ["web", "api", "billing", "search"],
      (n) => ({ id: `8617b6${n}`, cpu: n % 90, status: "running" }),
    ],
    [
      "Volume",
      "SNAPSHOT_CREATED",
      ["gv1", "scratch", "home"],
      (n) => ({ name: "gv1", snapshot: `night-${n}`, bricks: ["/data/b1", "/data/b2"] }),
    ],
    ["Deploy", "DeployStarted", ["web", "api", "search"], (n) => ({ version: n % 40, by: "ada" })],
    ["Allocation", "AllocationStopped", ["web", "mailer"], (n) => ({ id: `21025${n}`, reason: "replaced" })],
    [
      "Load",
      "Sample",
      ["n1", "n2", "n3"],
      (n) => ({ cpu: n % 100, memory: (n * 7) % 64, ...(n % 100 > 80 && { Severity: "warning" }) }),
    ],
    ["Brick", "BRICK_DISCONNECTED", ["gv1"], (n) => ({ peer: `10.0.0.${n % 9}`, brick: "/data/b1" })],
  ];
  const events = Array.from({ length: 900 }, (_, at) => {
    // Varied, but the same in each run.
    const chance = (Math.imul(at + 1, 0x9e3779b1) >>> 8) % 1000;
    const [Topic, Type, keys, payload] = templates[[0, 0, 0, 1, 2, 3, 4, 4, 4, 5][chance % 10]];
    const busy = 1 + Math.sin(at / 60);
    return {
      Topic,
      Type,
      Key: keys[chance % keys.length],
      Node: `n${1 + (chance % 3)}`,
      Time: new Date(now - ((900 - at) * 330 + busy * chance * 20)).toISOString(),
      Payload: payload(chance),
    };
  });
  await publish(events.sort((one, other) => (one.Time < other.Time ? -1 : 1)));
}

test("every view is accessible at every width and in both colour schemes", async () => {
  const receiver = createServer((request, response) => {
    request.resume();
    response.statusCode = 503;
    response.end(`{"error":"${"the database does not respond ".repeat(20)}"}`);
  });
  await new Promise((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  await put("/v1/webhooks/sample", { Url: `http://127.0.0.1:${receiver.address().port}/events` });
  await publishSampleEvents();
  const topics = "topic=Allocation&topic=Volume&topic=Deploy&topic=Load&topic=Brick";
  const views = {
    timeline: `/?${topics}`,
    event: `/?${topics}`,
    filters: "/?search=web&exclude=node=n2&facet=Payload.status",
    empty: "/?search=unheard-of&topic=Nothing",
    members: "/?view=members",
    servers: "/?view=servers",
    deliveries: "/?view=deliveries",
    webhook: "/?view=deliveries&webhook=sample",
    state: "/?view=state&of=Member",
  };
  for (const [view, path] of Object.entries(views)) {
    const page = await openPage(browser, path, { reducedMotion: "reduce" });
    if (view === "webhook") {
      await page.getByRole("cell", { name: "503", exact: true }).first().click();
      await page.getByRole("region", { name: "Sent" }).getByRole("button", { name: "Copy JSON" }).waitFor();
    }
    if (view === "filters") await showFilters(page);
    if (["timeline", "event", "filters"].includes(view)) {
      await page.locator(".line").first().waitFor();
      await page.locator("[aria-busy=true]").first().waitFor({ state: "detached" });
    } else if (view === "empty") await page.getByRole("heading", { name: "No events match" }).waitFor();
    else await page.locator("main h1, main .entries li").first().waitFor();
    if (view === "event") {
      await page.locator(".line:visible").nth(4).click();
      await page.getByText(/There are no older events|Show older events/).waitFor();
    }
    await checkAppearance(page, view, [{ width: 800, height: 860 }]);
    await page.setViewportSize({ width: 360, height: 740 });
    await redrawn(page);
    assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${view} is wider than 360`);
    await page.done();
  }
  await fetch(`${agent}/v1/webhooks/sample`, { method: "DELETE" });
  receiver.closeAllConnections();
  receiver.close();
});
