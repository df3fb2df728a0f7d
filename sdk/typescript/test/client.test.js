// The client in Node.js, with a real agent.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";

import { Client, Gone, Refused, TidingsError, Unavailable } from "../dist/index.js";
import { Agent, TIMEOUT_MS, temporaryFolder } from "./agent.js";

/** Starts an HTTP server, which is closed after the test. Returns its address. */
async function serve(t, handler) {
  const server = createServer(handler);
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return `http://127.0.0.1:${server.address().port}`;
}

/** Sets environment variables until the end of the test. */
function setVariables(t, variables) {
  const before = { ...process.env };
  t.after(() => {
    process.env = before;
  });
  Object.assign(process.env, variables);
}

/** Returns the first frame of a subscription, and ends it. */
async function firstOf(subscription) {
  for await (const frame of subscription) return frame;
}

const keysOf = ({ value: frame }) => frame.Events.map((event) => event.Key);

test("valid events are stored and others rejected", async (t) => {
  const { address: addresses } = await Agent.start(t);
  const client = new Client({ addresses, timeoutMs: TIMEOUT_MS });
  assert.equal(await client.publish("Test", "Told", "k", { a: "ä\n" }), 1);
  const [a, b] = ["a", "b"].map((Key) => ({ Topic: "Test", Type: "Told", Key, Id: `id-${Key}` }));
  assert.equal(await client.publishAll([a, b]), 2);
  assert.equal(await client.publishAll([a, b]), 2, "the same IDs");
  await assert.rejects(client.publish("Te:st", "Told"), (error) => {
    assert(error instanceof Refused && error instanceof TidingsError);
    return error.code === "field_text";
  });
  assert.equal((await firstOf(client.subscribe("Test:b", { after: 0 }))).Index, 2);
  const stream = client.subscribe(["Test:k", "Other"], { after: 0, filter: "Payload.a != ''" });
  const { value: frame } = await stream.next();
  assert.equal(frame.Index, 1);
  assert.deepEqual(frame.Events[0].Payload, { a: "ä\n" });
  await stream.return();
  assert.equal((await stream.next()).done, true);
});

test("subscription continues after a restart of the agent", async (t) => {
  const agent = await Agent.start(t);
  const client = new Client({ addresses: agent.address, timeoutMs: TIMEOUT_MS });
  const failures = [];
  const frames = client.subscribe(["Test"], { after: 0, onReconnecting: (error) => failures.push(error) });
  await client.publish("Test", "T", "a");
  assert.deepEqual(keysOf(await frames.next()), ["a"]);
  await client.publish("Test", "T", "b");
  await agent.stop();
  const publishing = client.publish("Test", "T", "c");
  await agent.start();
  await publishing;
  assert.deepEqual(keysOf(await frames.next()), ["b"]);
  assert.deepEqual(keysOf(await frames.next()), ["c"]);
  assert(failures.every((error) => error instanceof Unavailable));
  assert.equal(frames.cursor, 3);
  await frames.return();
});

test("subscription reports that the timeline was reset", async (t) => {
  const agent = await Agent.start(t);
  const client = new Client({ addresses: agent.address, timeoutMs: TIMEOUT_MS });
  for (const key of "abc") await client.publish("Test", "T", key);
  const reports = [];
  const strict = client.subscribe([], { after: 1 });
  const lenient = client.subscribe([], { after: 1, onGone: (gone) => reports.push(gone) });
  assert.deepEqual(keysOf(await strict.next()), ["b"]);
  assert.deepEqual(keysOf(await lenient.next()), ["b"]);
  const { timeline } = strict;
  await agent.stop();
  agent.reset();
  await agent.start();
  await client.publish("Test", "T", "new");
  // The frame 3 has arrived already, or not.
  const rest = (async () => {
    for await (const frame of strict) assert.equal(frame.Index, 3);
  })();
  await assert.rejects(rest, (error) => error instanceof Gone && error.reason === "reset" && error.after === 0);
  let next = await lenient.next();
  if (keysOf(next)[0] === "c") next = await lenient.next();
  assert.deepEqual(keysOf(next), ["new"]);
  assert.deepEqual(
    reports.map((gone) => gone.reason),
    ["reset"],
  );
  await lenient.return();
  // A program that stored the timeline notices the reset after its own restart, too.
  await assert.rejects(client.subscribe([], { after: 1, timeline }).next(), Gone);
  await assert.rejects(client.subscribe([], { after: 70 }).next(), Gone);
  await assert.rejects(client.subscribe([], { filter: "((" }).next(), Refused);
});

test("subscription reports a gap and continues after it", async (t) => {
  const requested = [];
  const addresses = await serve(t, (request, response) => {
    const index = Number(new URL(request.url, "http://agent").searchParams.get("index"));
    requested.push(index);
    if (index < 7) {
      response.writeHead(410).end('{"Error":{"Code":"index_gone","Message":"removed","Oldest":7}}');
    } else {
      response.write('{}\n{"Index":7,"Events":[{"Key":"é"}]}\n{"Index":8,"Events":[{"K');
    }
  });
  const client = new Client({ addresses });
  await assert.rejects(client.subscribe([], { after: 3 }).next(), (error) => {
    assert.match(error.message, /frames from 4 to 6/);
    return error instanceof Gone && error.reason === "gap" && error.after === 6;
  });
  const gaps = [];
  const frames = client.subscribe([], { after: 3, onGone: (gone) => gaps.push(gone.after) });
  assert.equal((await frames.next()).value.Index, 7);
  assert.deepEqual(gaps, [6]);
  assert.deepEqual(requested, [4, 4, 7]);
  await frames.return();
});

test("subscription returns a frame once that a lost connection has cut", async (t) => {
  const frame = (index) => Buffer.from(`{"Index":${index},"Events":[{"Key":"é${index}"}]}\n`);
  const requested = [];
  let socket;
  const addresses = await serve(t, (request, response) => {
    const index = Number(new URL(request.url, "http://agent").searchParams.get("index") ?? 1);
    requested.push(index);
    socket = request.socket;
    response.writeHead(200, { "X-Tidings-Timeline": "T" });
    // Ends in the middle of the character `é` of the next frame.
    const next = frame(index + 1);
    const cut = next.indexOf("é") + 1;
    response.write(Buffer.concat([frame(index), next.subarray(0, cut)]), () => {
      if (index >= 3) response.write(next.subarray(cut));
    });
  });
  const frames = new Client({ addresses }).subscribe([], { after: 0 });
  const keys = [];
  for await (const frame of frames) {
    keys.push(frame.Events[0].Key);
    if (frame.Index < 3) socket.destroy();
    if (frame.Index === 4) break;
  }
  assert.deepEqual(keys, ["é1", "é2", "é3", "é4"]);
  assert.deepEqual(requested, [1, 2, 3]);
});

test("subscription leaves an agent that is behind or has another timeline", async (t) => {
  const agent = (timeline, newest) => (request, response) => {
    const index = Number(new URL(request.url, "http://agent").searchParams.get("index"));
    if (index > newest + 1) {
      response.writeHead(409).end('{"Error":{"Code":"index_ahead","Message":"ahead"}}');
    } else {
      response.writeHead(200, { "X-Tidings-Timeline": timeline });
      response.write(index ? `{"Index":${index},"Events":[{"Key":"${timeline}"}]}\n` : "{}\n");
    }
  };
  const behind = await serve(t, agent("T", 3));
  const stranger = await serve(t, agent("other", 9));
  const current = await serve(t, agent("T", 7));
  const failures = [];
  const options = { after: 7, timeline: "T", onReconnecting: (error) => failures.push(error.message) };
  const frames = new Client({ addresses: [behind, stranger, current] }).subscribe([], options);
  const { value: frame } = await frames.next();
  assert.deepEqual([frame.Index, frame.Events[0].Key], [8, "T"]);
  assert.deepEqual(failures, [
    `${behind} does not have the frame 8 yet`,
    `${stranger} has another timeline than before`,
  ]);
  await frames.return();
  const reset = new Client({ addresses: stranger }).subscribe([], { after: 7, timeline: "T" });
  await assert.rejects(reset.next(), (error) => error instanceof Gone && error.reason === "reset");
  assert.equal(reset.timeline, "other");
});

test("a signal ends a subscription and a call", async (t) => {
  const { address: addresses } = await Agent.start(t);
  const client = new Client({ addresses });
  const controller = new AbortController();
  const waiting = client.subscribe([], { signal: controller.signal }).next();
  controller.abort(new Error("enough"));
  await assert.rejects(waiting, /enough/);
  await assert.rejects(client.publishAll([{ Topic: "T", Type: "T" }], { signal: controller.signal }), /enough/);
  await assert.rejects(client.subscribe([], { signal: controller.signal }).next(), /enough/);
});

test("entries of the state are read, written and listed", async (t) => {
  const { address: addresses } = await Agent.start(t);
  const client = new Client({ addresses, timeoutMs: TIMEOUT_MS });
  assert.equal(await client.stateGet("Service", "web/1"), undefined);
  const index = await client.statePut("Service", "web/1", { port: 80 }, { compareAndSet: 0, eventType: "Up" });
  const entry = await client.stateGet("Service", "web/1");
  assert.deepEqual([entry.ModifyIndex, entry.Key, entry.Payload], [index, "web/1", { port: 80 }]);
  await assert.rejects(client.statePut("Service", "web/1", {}, { compareAndSet: 0 }), (error) => {
    assert.equal(error.details.ModifyIndex, index);
    return error.code === "cas_mismatch";
  });
  for (const key of ["web/2", "web/3", "ü ?&"]) await client.statePut("Service", key, { port: 81 });
  const listed = await Array.fromAsync?.(client.stateList("Service", { prefix: "web/", perPage: 1 }));
  if (listed)
    assert.deepEqual(
      listed.map((it) => it.Key),
      ["web/1", "web/2", "web/3"],
    );
  assert(await client.stateDelete("Service", "ü ?&"));
  assert.equal(await client.stateDelete("Service", "ü ?&"), undefined);
  await assert.rejects(client.stateGet("Service", ".."), TidingsError);
});

test("another agent is used when one is unreachable or silent", async (t) => {
  const agent = await Agent.start(t);
  const broken = await serve(t, (request) => request.socket.destroy());
  const silent = await serve(t, () => {});
  const client = new Client({ addresses: [broken, silent, agent.address], timeoutMs: TIMEOUT_MS });
  assert.equal(await client.publish("Test", "T"), 1);
});

test("a subscription without an agent warns once and continues", async (t) => {
  // The local port of an open connection refuses connections, and no other program can listen there.
  const { port } = new URL(await serve(t, () => {}));
  const reserved = connect({ host: "127.0.0.1", port: Number(port), localAddress: "127.0.0.1" });
  t.after(() => reserved.destroy());
  await once(reserved, "connect");
  const addresses = `http://127.0.0.1:${reserved.localPort}`;
  const warned = new Promise((resolve) => t.mock.method(console, "warn", resolve));
  const subscription = new Client({ addresses }).subscribe("Test");
  const next = subscription.next();
  const warning = await warned;
  assert.ok(warning.includes(addresses) && warning.includes("TIDINGS_ADDR"), warning);
  await subscription.return();
  assert.equal((await next).done, true);
});

test("an unavailable archive is retried with a warning, and a damaged one is refused", async (t) => {
  const unavailable = '{"Error":{"Code":"archive_unavailable","Message":"cannot read 1.zst"}}\n';
  const damaged = '{"Error":{"Code":"archive_damaged","Message":"1.zst is missing"}}\n';
  const warn = t.mock.method(console, "warn", () => {});
  const subscribe = (client) => client.subscribe([], { after: 3, signal: AbortSignal.timeout(TIMEOUT_MS) }).next();
  for (const [isLine, read] of [
    [true, subscribe],
    [false, subscribe],
    [false, (client) => firstOf(client.history())],
  ]) {
    let requests = 0;
    const addresses = await serve(t, (_, response) => {
      requests += 1;
      const [status, body] = requests > 2 ? [500, damaged] : [503, unavailable];
      if (isLine) response.end(`{"Index":3,"Events":[]}\n${body}`);
      else response.writeHead(status).end(body);
    });
    warn.mock.resetCalls();
    const refused = { name: "Refused", code: "archive_damaged", message: "1.zst is missing" };
    await assert.rejects(read(new Client({ addresses, timeoutMs: TIMEOUT_MS })), refused);
    assert.equal(requests, 3);
    assert.equal(warn.mock.callCount(), 1);
    assert.match(warn.mock.calls[0].arguments[0], /cannot read 1\.zst/);
  }
});

test("variables set the agents, the token and the namespace", async (t) => {
  const folder = temporaryFolder(t);
  const file = join(folder, "token");
  writeFileSync(file, "b3Vyc2VjcmV0dG9rZW4\n");
  const { address } = await Agent.start(t, { config: `[http]\ntoken_file = ${JSON.stringify(file)}\n` });
  setVariables(t, { TIDINGS_ADDR: `${address}, ${address}/`, TIDINGS_TOKEN: "", TIDINGS_TOKEN_FILE: file });
  process.env.TIDINGS_NAMESPACE = "ops";
  const client = new Client();
  await client.publish("Test", "T");
  const frame = await firstOf(client.subscribe([], { after: 0 }));
  assert.equal(frame.Events[0].Namespace, "ops");
  await assert.rejects(new Client({ token: () => "wrong" }).publish("Test", "T"), /Permission denied/);
  process.env.TIDINGS_TOKEN_FILE = join(folder, "missing");
  await assert.rejects(new Client().publish("Test", "T"), /TIDINGS_TOKEN_FILE.*missing/);
});

test("agents with TLS need trusted certificates and certificates of clients", async (t) => {
  const folder = temporaryFolder(t);
  const file = (name) => join(folder, name);
  const flags = ["--dir", folder, "--server", "s1=127.0.0.1", "--agent", "me"];
  execFileSync(process.env.TIDINGS_BIN, ["tls", "init", ...flags], { stdio: "ignore" });
  const settings = { tls_cert: file("s1/cert.pem"), tls_key: file("s1/key.pem"), tls_client_ca: file("ca.pem") };
  const lines = Object.entries(settings).map(([name, path]) => `${name} = ${JSON.stringify(path)}\n`);
  const { address: addresses } = await Agent.start(t, { config: `[http]\n${lines.join("")}` });
  assert.match(addresses, /^https:/);

  await assert.rejects(new Client({ addresses }).publish("Test", "T"), /set TIDINGS_CACERT/);
  await assert.rejects(new Client({ addresses }).subscribe().next(), /set TIDINGS_CACERT/);
  const [caCert, clientCert, clientKey] = ["ca.pem", "me/cert.pem", "me/key.pem"].map(file);
  const options = { addresses, caCert, clientCert, clientKey, timeoutMs: TIMEOUT_MS };
  assert.equal(await new Client(options).publish("Test", "T", "ä"), 1);
  const stranger = new Client({ ...options, serverName: "other.example" });
  await assert.rejects(stranger.publish("Test", "T"), /set TIDINGS_TLS_SERVER_NAME/);
  assert.throws(() => new Client({ ...options, caCert: file("missing") }), /cannot use .*missing/);

  mkdirSync(file("trusted"));
  copyFileSync(caCert, file("trusted/ca.pem"));
  setVariables(t, { TIDINGS_ADDR: addresses, TIDINGS_CAPATH: file("trusted"), TIDINGS_TLS_SERVER_NAME: "s1" });
  Object.assign(process.env, { TIDINGS_CLIENT_CERT: clientCert, TIDINGS_CLIENT_KEY: clientKey });
  const frames = new Client().subscribe([], { after: 0 });
  assert.deepEqual(keysOf(await frames.next()), ["ä"]);
  const next = frames.next();
  assert.equal(await new Client().publish("Test", "T", "b"), 2);
  assert.deepEqual(keysOf(await next), ["b"]);
  const waiting = frames.next();
  await frames.return();
  assert.equal((await waiting).done, true);
});

test("a call waits as long as the agent asks", async (t) => {
  const date = { Date: "Sun, 06 Nov 1994 08:49:36 GMT", "Retry-After": "Sun, 06 Nov 1994 08:49:37 GMT" };
  const responses = [[429, { "Retry-After": "1" }], [503, date], [200]];
  const ids = new Set();
  const addresses = await serve(t, async (request, response) => {
    let body = "";
    for await (const text of request) body += text;
    ids.add(JSON.parse(body).Events[0].Id);
    response.writeHead(...responses.shift()).end('{"Index":7}');
  });
  const began = performance.now();
  assert.equal(await new Client({ addresses, timeoutMs: TIMEOUT_MS }).publish("Test", "T"), 7);
  assert(performance.now() - began >= 1_990);
  assert.equal(ids.size, 1);
});

test("a change of the state is not repeated if an agent may have executed it", async (t) => {
  let requests = 0;
  const addresses = await serve(t, (request) => {
    requests += 1;
    request.socket.destroy();
  });
  const client = new Client({ addresses: [addresses, addresses] });
  await assert.rejects(client.statePut("Test", "k", {}), Unavailable);
  assert.equal(requests, 1);
});

test("the last attempt, which has little time, does not hide the reason of a failure", async () => {
  let requests = 0;
  const fetch = async (_, { signal }) => {
    requests += 1;
    if (requests === 1) return new Response('{"Error":{"Code":"no_leader","Message":"no leader yet"}}', { status: 503 });
    await once(signal, "abort");
    throw signal.reason;
  };
  const client = new Client({ addresses: "s1:7480", timeoutMs: 1_000, fetch });
  await assert.rejects(client.publish("Test", "T"), (error) => {
    assert.match(error.message, /within 1 s: no leader yet \(no_leader\)/);
    return error instanceof Unavailable;
  });
});

test("errors name the unreachable agent and the invalid address", async () => {
  // What Node.js reports when nothing listens at an address.
  const fetch = async () => {
    throw new TypeError("fetch failed", { cause: { code: "ECONNREFUSED", message: "connect ECONNREFUSED" } });
  };
  const client = new Client({ addresses: "s1:7480", timeoutMs: 1_000, fetch });
  await assert.rejects(client.publish("Test", "T"), /reach http:\/\/s1:7480: .*is an agent running there/);
  assert.throws(() => new Client({ addresses: "ftp://a:1" }), /"ftp:\/\/a:1" is not the address/);
  assert.throws(
    () => new Client({ addresses: "http://me:secret@a:1" }),
    (error) => !error.message.includes("secret"),
  );
});
