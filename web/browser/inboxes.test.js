// The deliveries of an inbox, and what became of them.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { checkAppearance } from "./appearance.js";
import { agent, launch, openPage } from "./harness.js";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

const SECRET = "a secret of more than thirty-two bytes";
const mapping = (key) => `[[event]]\ntopic = "Backup"\ntype = "Done"\nkey = "{{ ${key} }}"\n`;

async function putInbox(body) {
  const headers = { "Content-Type": "application/json" };
  const response = await fetch(`${agent}/v1/inboxes/backups`, { method: "PUT", headers, body: JSON.stringify(body) });
  assert.equal(response.status, 200, await response.text());
}

async function deliver(body, secret = SECRET) {
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${secret}` };
  const response = await fetch(`${agent}/v1/inbox/backups`, { method: "POST", headers, body: JSON.stringify(body) });
  await response.text();
  return response.status;
}

test("an inbox shows the result of each delivery, and maps a body again", async () => {
  const page = await openPage(browser, "/?view=inboxes");
  await page.getByText("tidings inbox add").waitFor();
  await putInbox({ Mapping: mapping("body.db"), Secret: SECRET });
  for (const body of [{ db: "orders" }, { db: "orders" }, { database: "users" }])
    assert.equal(await deliver(body), 200);
  assert.equal(await deliver({ db: "orders" }, "wrong"), 401);
  await page
    .getByRole("row", { name: /backups/ })
    .getByRole("cell", { name: "1", exact: true })
    .waitFor();
  await checkAppearance(page, "inboxes");

  await page.getByRole("link", { name: "backups" }).press("Enter");
  const last = page.getByRole("region", { name: "Last deliveries" });
  await last.getByText("refused", { exact: true }).waitFor();
  assert.deepEqual(await last.locator(".badge").allTextContents(), ["refused", "failed", "duplicate", "published"]);
  const failed = page.getByRole("region", { name: "Not mapped (1)" });
  await failed.getByRole("cell", { name: /db/ }).waitFor();
  assert(!(await page.content()).includes(SECRET));
  await checkAppearance(page, "inbox");

  await putInbox({ Mapping: mapping("has(body.db) ? body.db : body.database") });
  await failed.getByRole("button", { name: "Map again" }).click();
  await page.getByText("Mapped: 1. Still not mapped: 0.").waitFor();
  await failed.waitFor({ state: "detached" });
  await last.getByRole("link").last().click();
  await page.locator(".detail dd", { hasText: "orders" }).first().waitFor();
  await page.done();
});
