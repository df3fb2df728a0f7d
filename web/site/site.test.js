// The site of the manual in a browser. `cargo xtask check` builds the site, and runs this test.
import assert from "node:assert/strict";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

import { launch, TIMEOUT_MS } from "../browser/chromium.js";

test("navigation and search lead to pages, without a request to any host", async (t) => {
  assert(process.env.TIDINGS_SITE, "TIDINGS_SITE must name the folder that `cargo xtask site` has built");
  const browser = await launch();
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.message));
  await page.route(/^https?:/, (route) => {
    faults.push(`it loads ${route.request().url()}`);
    return route.abort();
  });

  await page.goto(pathToFileURL(`${process.env.TIDINGS_SITE}/index.html`).href);
  await page.getByRole("heading", { name: "The tidings manual" }).waitFor();
  await page.getByRole("navigation").getByRole("link", { name: "Configuration", exact: true }).click();
  await page.getByRole("heading", { name: "The settings that most people set" }).waitFor();

  await page.getByRole("button", { name: /search/i }).click();
  await page.getByRole("searchbox").pressSequentially("webhook replay");
  await page.getByRole("link", { name: /Commands » tidings webhook replay$/ }).click();
  await page.waitForURL(/commands\.html.*#tidings-webhook-replay$/);

  // mdBook can connect examples in Rust to another host.
  await page.goto(pathToFileURL(`${process.env.TIDINGS_SITE}/crates/http/client/README.html`).href);
  assert.deepEqual(faults, []);
});
