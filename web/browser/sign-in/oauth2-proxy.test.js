// The page behind a real oauth2-proxy, with the options of docs/operating/sign-in.md.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { createServer } from "node:http";
import { after, before, describe, test } from "node:test";

import { checkAppearance } from "../appearance.js";
import { agent, launch, requireEnv, waitUntil } from "../harness.js";
import { CLIENT_SECRET, close, listen, logInAs, startProvider } from "./provider.js";
import { createTeam, GRANTS, isShown, linkTo, manage, openProfile, publishOrder } from "./team.js";

let browser;
let provider;
/** The addresses of a proxy with `--cookie-refresh`, and of one without. */
let proxy;
let forgetful;
const programs = [];

async function unusedAddress() {
  const server = createServer();
  const address = await listen(server);
  close(server);
  return address;
}

async function startProxy(address, ...options) {
  const program = spawn(requireEnv("TIDINGS_OAUTH2_PROXY"), [
    "--provider=oidc",
    `--oidc-issuer-url=${provider.url}`,
    "--client-id=confidential",
    `--client-secret=${CLIENT_SECRET}`,
    "--scope=openid profile email groups",
    "--code-challenge-method=S256",
    "--email-domain=*",
    `--cookie-secret=${randomBytes(16).toString("hex")}`,
    "--cookie-secure=false",
    "--cookie-samesite=lax",
    `--http-address=${new URL(address).host}`,
    `--redirect-url=${address}/oauth2/callback`,
    `--upstream=${agent}/`,
    "--pass-authorization-header",
    "--skip-provider-button",
    ...options,
  ]);
  programs.push(program);
  let log = "";
  program.stdout.resume();
  program.stderr.on("data", (data) => {
    log += data;
  });
  await waitUntil("oauth2-proxy listens", () => {
    assert.equal(program.exitCode, null, log);
    return fetch(`${address}/ping`).catch(() => false);
  });
}

before(async () => {
  browser = await launch();
  [proxy, forgetful] = await Promise.all([unusedAddress(), unusedAddress()]);
  provider = await startProvider([proxy, forgetful].map((address) => `${address}/oauth2/callback`));
  await Promise.all([startProxy(proxy, "--cookie-refresh=1s"), startProxy(forgetful), createTeam()]);
  const issuer = { Issuer: provider.url, JwksUrl: `${provider.url}/jwks`, Audience: "confidential", Grants: GRANTS };
  await manage("PUT", "/v1/issuers/staff", issuer);
});

after(async () => {
  await browser?.close();
  for (const program of programs) program.kill();
  provider?.close();
});

async function signIn(link, account) {
  const profile = await openProfile(browser);
  const page = await profile.open(link);
  await logInAs(page, account);
  return { profile, page };
}

test("a link opens with the team's events, also in a second tab, and a missing right asks for no token", async () => {
  const link = proxy + linkTo("Order");
  const { profile, page } = await signIn(link, "shop-member");
  await isShown(page, link, "ours");
  const second = await profile.open(`${proxy}/?view=servers`);
  await second.getByText(/the policies of this token lack/).waitFor();
  await second.getByRole("button", { name: "shop member" }).click();
  await second.getByText("A proxy has signed you in.").waitFor();
  assert.equal(second.loads.length, 1);
  await profile.done();
});

test("an account without a grant gets a sentence", async () => {
  const { profile, page } = await signIn(proxy + linkTo("Order"), "visitor");
  await page.getByText("You are signed in at a proxy, but no grant gives this account access").waitFor();
  await checkAppearance(page, "sign-in-at-proxy");
  await profile.done();
});

// These tests mostly wait.
describe("when the token expires during a live stream", { concurrency: true }, () => {
  async function follow(address, topic, account) {
    const link = address + linkTo(topic);
    await publishOrder(topic, "before");
    const { profile, page } = await signIn(link, account);
    await isShown(page, link, "before");
    return { profile, page, link };
  }

  test("the page reloads, and the proxy leads it back to its view", async () => {
    const { profile, page, link } = await follow(proxy, "Invoice", "shop-expiring");
    await waitUntil("the proxy has another token", () => provider.grantTypesOf("shop-expiring").length > 1);
    await publishOrder("Invoice", "after");
    await isShown(page, link, "after,before");
    assert.deepEqual(provider.grantTypesOf("shop-expiring"), ["authorization_code", "authorization_code"]);
    await profile.done();
  });

  test("a proxy with a refresh token renews it, and the page goes on without a login", async () => {
    const account = "shop-expiring-refreshing";
    const { profile, page, link } = await follow(proxy, "Receipt", account);
    await waitUntil("the proxy has another token", () => provider.grantTypesOf(account).length > 1);
    await publishOrder("Receipt", "after");
    await isShown(page, link, "after,before");
    assert.deepEqual(new Set(provider.grantTypesOf(account).slice(1)), new Set(["refresh_token"]));
    await profile.done();
  });

  test("a proxy that passes on the expired token gets one reload, and then the user a sentence", async () => {
    const link = forgetful + linkTo("Order");
    const { profile, page } = await signIn(link, "shop-expiring-forgotten");
    await page.getByText("The proxy passes on an expired token").waitFor();
    // The link, the return from the provider, and the reload.
    assert.equal(page.loads.filter((url) => url === link).length, 3);
    await profile.done();
  });
});
