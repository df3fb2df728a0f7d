// The first screen and the view of an incident, from an empty timeline on.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { checkAppearance } from "../appearance.js";
import { agent, isListed, isLive, launch, listedKeys, openPage, requireEnv, waitUntil } from "../harness.js";
import { COURSE, MERGED, MUTED, OPEN, RESOLVED, UNEXPLAINED } from "./samples.js";

let browser;
/** The secret of the inbox that the first test adds. */
let secret;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

const heading = (page, name) => page.getByRole("heading", { level: 1, name }).waitFor();
const region = (page, name) => page.getByRole("region", { name, exact: true });
const refusal = (status, Code, Message) => ({ status, json: { Error: { Code, Message } } });
const list = (Incidents, Tracking = { IsOk: true, Message: "" }) => ({ json: { Incidents, More: 0, Tracking } });

/** Opens the page with these responses for the paths below `/v1/incidents`. The test may replace them. */
async function openWith(path, responses) {
  const page = await openPage(browser, "/icon.svg");
  await page.route(/\/v1\/incidents/, (route) => {
    const below = new URL(route.request().url()).pathname.slice("/v1/incidents".length);
    return below in responses ? route.fulfill(responses[below]) : route.fallback();
  });
  await page.goto(agent + path);
  return page;
}

test("an empty timeline explains how to connect a source, with commands that work", async () => {
  const page = await openPage(browser, "/");
  await heading(page, "No open incidents");
  const commands = region(page, "Connect a source").locator(".command code");
  await commands.first().waitFor();
  await checkAppearance(page, "connect");
  const [kubernetes, nomad, alertmanager, publish, demo] = await commands.allTextContents();
  // The tests of these pages start agents in the same way.
  for (const [command, name] of [
    [kubernetes, "kubernetes"],
    [nomad, "nomad"],
    [demo, "demo"],
  ]) {
    const manual = readFileSync(new URL(`../../../docs/tutorials/${name}.md`, import.meta.url), "utf8");
    assert(manual.includes(command), command);
  }
  const env = { PROGRAM: requireEnv("TIDINGS_BIN") };
  const run = (command) => execSync(command.replace(" tidings ", ' "$PROGRAM" '), { env, encoding: "utf8" });
  [, secret] = /credentials: "(.*)"/.exec(run(alertmanager));
  run(publish);
  await region(page, "Latest changes").waitFor();
  await page.getByRole("link", { name: "Timeline" }).click();
  await waitUntil("the event is listed", async () => (await listedKeys(page)).includes("web"));
  await page.done();
});

test("an alert appears as an incident, which takes a note and a mute", async () => {
  const page = await openPage(browser, "/");
  await heading(page, "No open incidents");
  const events = await openPage(browser, `/?include=${encodeURIComponent('type="IncidentOpened"')}`);
  await isLive(events);
  const alert = {
    status: "firing",
    startsAt: new Date(Date.now() - 5 * 60_000).toISOString(),
    labels: { alertname: "QueueGrowing", service: "orders", severity: "critical" },
    fingerprint: "0123456789abcdef",
  };
  const response = await fetch(`${agent}/v1/inbox/alerts`, {
    method: "POST",
    headers: { Authorization: `Bearer ${secret}`, "Content-Type": "application/json" },
    body: JSON.stringify({ alerts: [alert] }),
  });
  assert(response.ok, await response.text());
  await heading(page, "1 open incident");

  // The live list has the same event as the history, and it leads to the incident.
  await isListed(events, "1");
  await events.reload();
  await events.locator(".line:visible").click();
  await events.getByRole("link", { name: "Open incident 1" }).click();
  await region(events, "Alerts")
    .getByRole("link", { name: /QueueGrowing/ })
    .waitFor();

  await page.getByRole("list", { name: "Open incidents" }).getByRole("listitem").click();
  assert.equal(page.url(), `${agent}/?view=incident&id=1`);
  await page.getByLabel("Note").fill("The consumer hangs.");
  await page.getByRole("button", { name: "Add note" }).click();
  await region(events, "Remarks").getByText("The consumer hangs.").waitFor();
  await events.done();

  await page.getByRole("button", { name: "Mute…" }).click();
  await page.getByLabel("Duration").selectOption("4 hours");
  await page.getByRole("dialog").getByLabel("Reason").fill("A fix is on its way.");
  await page.keyboard.press("Enter");
  await region(page, "Remarks").getByText("A fix is on its way.").waitFor();
  const { MutedUntil, Remarks } = await (await fetch(`${agent}/v1/incidents/1`)).json();
  assert.equal(Math.round((Date.parse(MutedUntil) - Date.parse(Remarks[1].Time)) / 60_000), 240);
  await page.getByRole("button", { name: "Unmute", exact: true }).click();
  await page.getByRole("button", { name: "Mute…" }).waitFor();

  await page.goto(`${agent}/?view=incident&id=404`);
  await page.getByRole("alert").getByText("This incident does not exist").waitFor();
  await page.done();
});

test("the first screen lists open, muted and resolved incidents, and is calm only if it can know", async () => {
  const responses = { "": list([OPEN, UNEXPLAINED, MUTED, RESOLVED, MERGED]) };
  const page = await openWith("/", responses);
  await heading(page, "3 open incidents");
  const rows = await page.getByRole("list", { name: "Open incidents" }).getByRole("listitem").allTextContents();
  assert.match(
    rows[0],
    /invoices.*for 50 min.*Likely cause A change lowered its MemoryMB from 512 to 128.*#9 · shop · 12 objects$/,
  );
  assert.match(rows[1], /No cause is known/);
  assert.match(rows[2], /muted until/);
  assert.match(await region(page, "Recently resolved").textContent(), /Ended after Job catalog.*Incident 9 continues/);
  await checkAppearance(page, "incidents");

  responses[""] = list([]);
  await heading(page, "No open incidents");
  await checkAppearance(page, "calm");
  await region(page, "Latest changes")
    .getByRole("button", { name: /Member/ })
    .click();
  await region(page, "Payload").waitFor();
  for (const [response, text] of [
    [
      list([], { IsOk: false, Message: "the cluster has no leader" }),
      "do not become incidents now: the cluster has no",
    ],
    [refusal(404, "no_such_path", "there is no such path"), "The server is of an earlier version"],
    [refusal(503, "no_leader", "there is no leader"), "may be outdated: there is no leader"],
  ]) {
    responses[""] = response;
    await page.getByRole("alert").getByText(text).waitFor();
    assert.equal(await page.locator("h1").textContent(), "Incidents");
  }
  await page.done();
});

test("an incident shows its end, its remarks as text, where it continues, and why a request failed", async () => {
  const page = await openWith("/?view=incident&id=5", {
    "/5": { json: RESOLVED },
    "/6": { json: MERGED },
    "/9": { json: OPEN },
    ...Object.fromEntries([5, 6, 9].map((id) => [`/${id}/timeline`, { json: COURSE }])),
    "/9/remarks": refusal(409, "too_many_remarks", "the incident has 50 remarks"),
  });
  await region(page, "Ended after this change").getByText("MemoryMB 128 → 512").waitFor();
  await region(page, "Likely causes").getByText("confirmed").waitFor();
  for (const name of ["Last lines", "Remarks", "Timeline"])
    await region(page, name).getByText('<img src=x onerror="alert(1)">\\u{202e}').waitFor();
  await region(page, "Timeline").getByText(COURSE.Omissions[0]).waitFor();
  await checkAppearance(page, "incident-resolved");

  await page.goto(`${agent}/?view=incident&id=6`);
  await heading(page, "mailer");
  assert.equal(await page.getByRole("button", { name: /Add note|Mute|Confirm/ }).count(), 0);
  await page.getByRole("link", { name: "Open incident 9" }).click();
  await page.getByLabel("Note").fill("One more");
  await page.getByRole("button", { name: "Add note" }).click();
  await page.getByRole("alert").getByText("Not saved: the incident has 50 remarks").waitFor();
  assert.equal(await page.getByLabel("Note").inputValue(), "One more");
  await page.done();
});

test("a token that may read no incident is told so, and still has a live list", async () => {
  const at = requireEnv("TIDINGS_CLOSED_ADDR");
  const send = async (method, path, body) => {
    const headers = {
      Authorization: `Bearer ${requireEnv("TIDINGS_CLOSED_TOKEN")}`,
      "Content-Type": "application/json",
    };
    return (await fetch(at + path, { method, headers, body: JSON.stringify(body) })).json();
  };
  await send("PUT", "/v1/policies/jobs", { Rules: [{ Namespace: "shop", Topic: "Job", Permissions: ["read"] }] });
  const { Secret } = await send("POST", "/v1/tokens", { Policies: ["jobs"] });
  const page = await openPage(browser, "/", { at });
  await page.getByLabel("Token").fill(Secret);
  await page.keyboard.press("Enter");
  await page.getByText("You may not read incidents").waitFor();
  await page.getByRole("link", { name: "Timeline" }).click();
  await region(page, "Connect a source").waitFor();
  await send("POST", "/v1/events", { Events: [{ Topic: "Job", Type: "Started", Namespace: "shop", Key: "live" }] });
  await isListed(page, "live");
  await page.goto(`${at}/?view=incident&id=1`);
  await page.getByRole("alert").getByText("may not read").waitFor();
  await page.done();
});
