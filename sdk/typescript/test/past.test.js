// Questions about the past, with a team's token at a real server and through a relay.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { Client, Gone, Unavailable } from "../dist/index.js";
import { Agent, TIMEOUT_MS, temporaryFolder } from "./agent.js";

// Five and a half hours ahead of UTC.
process.env.TZ = "Asia/Kolkata";

const TOKEN = "the-token-of-all-agents";

const utc = (hour, minute) => new Date(Date.UTC(2020, 5, 1, hour, minute));
const backup = (Key, Type, Time, Payload) => ({ Topic: "Backup", Type, Key, Time, Payload });

async function all(items) {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

const keys = async (items) => (await all(items)).map((item) => item.Key).join("");

/** Starts a server and a relay. Returns a client of each, with a token for the namespace `team`. */
async function startTeam(t) {
  const file = join(temporaryFolder(t), "token");
  writeFileSync(file, TOKEN, { mode: 0o600 });
  const config = `[http]\ntoken_file = "${file}"\n`;
  const server = await Agent.start(t, { config });
  const other = new Client({ addresses: server.address, token: TOKEN, namespace: "other", timeoutMs: TIMEOUT_MS });
  await other.publishAll([backup("x", "Failed", utc(11, 40), { Severity: "error" })]);
  const relay = await Agent.start(t, { config: `${config}[relay]\nservers = ["${server.address}"]\n` });
  const headers = { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json" };
  const manage = async (method, path, body) =>
    (await fetch(server.address + path, { method, headers, body: JSON.stringify(body) })).json();
  const rule = { Namespace: "team", Permissions: ["read", "publish", "write"] };
  await manage("PUT", "/v1/policies/team", { Rules: [rule] });
  const { Secret: token } = await manage("POST", "/v1/tokens", { Policies: ["team"] });
  return [server, relay].map(
    ({ address }) => new Client({ addresses: address, token, namespace: "team", timeoutMs: TIMEOUT_MS }),
  );
}

test("a team asks about the past", async (t) => {
  const clients = await startTeam(t);
  const [direct, relayed] = clients;
  await direct.publishAll([
    backup("a", "Done", utc(10, 0), { size: 7 }),
    backup("b", "Failed", utc(11, 30), { Severity: "error", why: "OOM" }),
  ]);
  await direct.publishAll([backup("c", "Done", utc(11, 45), { Severity: "warning", why: "chatroom" })]);
  // Published late.
  await direct.publishAll([backup("d", "Done", utc(10, 15), { size: 9 })]);
  await direct.publish("Backup", "Done", "e", { copies: "7" });

  await t.test("the history has the selected events", async () => {
    for (const client of clients) {
      for (const [options, expected] of [
        [{ namespace: "*" }, "abcde"],
        [{ newestFirst: true }, "edcba"],
        [{ limit: 1 }, "a"],
        [{ limit: 0 }, ""],
        [{ limit: 4, newestFirst: true }, "edcb"],
        [{ since: utc(10, 15), until: utc(11, 45) }, "bd"],
        [{ since: "2020-06-01 15:45", until: "17:15" }, "bd"],
        [{ since: "2h" }, "e"],
        [{ severity: "warning" }, "bc"],
        [{ search: "OOM" }, "bc"],
        [{ search: "word:OOM" }, "b"],
        [{ filter: "Payload.size > 7" }, "d"],
      ]) {
        const history = client.history("Backup", options);
        assert.deepEqual([await keys(history), history.notice], [expected, undefined], JSON.stringify(options));
      }
      const [{ Summary }] = await all(client.history(["Backup:b"], { summaries: true }));
      assert.deepEqual([Summary.Severity, Summary.Subject], ["error", "b"]);
      await assert.rejects(all(client.history([], { since: "soon" })), { code: "time_invalid" });
      await assert.rejects(all(client.history([], { namespace: "other" })), { code: "permission_denied" });
    }
  });

  await t.test("a filter that cannot be evaluated gets a notice", async () => {
    for (const client of clients) {
      const options = { filter: "Payload.copies > 6" };
      const history = client.history("Backup", options);
      assert.equal(await keys(history), "");
      assert.match(history.notice, /copies/);
      assert.deepEqual(await client.count("Backup", options), {
        Total: 0,
        Groups: [],
        Other: 0,
        Notice: history.notice,
      });
    }
  });

  await t.test("a count groups by fields and local hours", async () => {
    for (const client of clients) {
      assert.equal((await client.count("Backup", { namespace: "*" })).Total, 5);
      const Steps = [
        { Time: "2020-06-01T09:30:00.000000Z", Count: 2 },
        { Time: "2020-06-01T11:30:00.000000Z", Count: 1 },
      ];
      const count = await client.count("Backup", { until: "2h", by: "type", step: "1h", top: 1 });
      assert.deepEqual(count, { Total: 4, Groups: [{ Values: ["Done"], Count: 3, Steps }], Other: 1 });
      const { Groups } = await client.count("Backup", { by: ["severity", "Payload.size"], severity: "error" });
      assert.deepEqual(Groups, [{ Values: ["error", null], Count: 1, Steps: [] }]);
    }
  });

  await t.test("long answers are continued, and end where they began", async () => {
    // More than a page, and more values than a server collects for one response.
    for (let frame = 0; frame < 6; frame++) {
      const values = ["1", 1, 1, ...Array.from({ length: 900 }, (_, at) => `${frame} ${at} ${".".repeat(1000)}`)];
      await direct.publishAll(
        values.map((value) => ({ ...backup("", "Done", utc(frame, 0), { value }), Topic: "Long" })),
      );
    }
    for (const client of clients) {
      const progress = [];
      const onProgress = (done) => progress.push(done);
      const count = await client.count("Long", { by: "Payload.value", step: "1d", top: 2, onProgress });
      const group = (value, Count) => ({
        Values: [value],
        Count,
        Steps: [{ Time: "2020-05-31T18:30:00.000000Z", Count }],
      });
      assert.deepEqual(count, { Total: 5418, Groups: [group(1, 12), group("1", 6)], Other: 5400 });
      assert(progress.length > 0 && progress.every((done) => done > 0 && done < 1), `${progress}`);
    }
    const newestFirst = (await all(relayed.history("Long", { newestFirst: true }))).map(({ Id }) => Id);
    const history = relayed.history("Long");
    const { value: first } = await history.next();
    await direct.publish("Long", "Later");
    assert.deepEqual(
      [first, ...(await all(history))].map(({ Id }) => Id),
      newestFirst.toReversed(),
    );
    assert.equal(new Set(newestFirst).size, 5418);
  });

  await t.test("versions are compared, and read at a moment", async () => {
    await direct.statePut("Service", "db", { port: 5432 });
    const first = await direct.statePut("Service", "web/1", { port: 80 });
    // A `Date` has only milliseconds.
    await setTimeout(5);
    const between = new Date();
    await setTimeout(5);
    const second = await direct.statePut("Service", "web/1", { port: 81 });
    await direct.stateDelete("Service", "db");
    for (const client of clients) {
      const diff = await client.diff("Service", "web/1");
      assert.deepEqual([diff.From.Index, diff.To.Index], [first, second]);
      assert.deepEqual(diff.Changes, [{ Path: "port", Change: "changed", Old: 80, New: 81 }]);
      assert.deepEqual(await client.diff("Service", "web/1", { from: between, to: second }), diff);
      await assert.rejects(client.diff("Service", "none"), { code: "no_object" });

      const portAt = async (at) => (await client.stateGet("Service", "web/1", { at }))?.Payload.port;
      const ports = await Promise.all([first - 1, first, between, second, undefined].map(portAt));
      assert.deepEqual(ports, [undefined, 80, 80, 81, 81]);
      const entries = await all(client.stateList("Service", { at: between, perPage: 1, summaries: true }));
      assert.deepEqual(
        entries.map(({ Summary, Payload }) => `${Summary.Subject} ${Payload.port}`),
        ["db 5432", "web/1 80"],
      );
      await assert.rejects(portAt(second + 1_000_000), { code: "index_ahead" });
    }
  });

  await t.test("a stream has severity and summaries", async () => {
    for (const client of clients) {
      const subscription = client.subscribe("Backup", { after: 0, severity: "error", summaries: true });
      const { Events } = (await subscription.next()).value;
      await subscription.return();
      assert.deepEqual(
        Events.map(({ Key, Summary }) => `${Key} ${Summary.Severity}`),
        ["b error"],
      );
    }
  });
});

/** A client that gets these responses: body, status and headers. */
function scripted(...responses) {
  const fetch = async () => {
    const [body, status = 200, headers = {}] = responses.shift();
    return new Response(typeof body === "string" ? body : JSON.stringify(body), { status, headers });
  };
  return new Client({ fetch });
}

test("an agent of an earlier version is reported", async () => {
  const error = (Code) => [{ Error: { Code, Message: "" } }, 404];
  for (const [ask, response] of [
    [(it) => all(it.history()), [{ Oldest: 1, Newest: 1, From: 1, To: 1, Frames: [] }]],
    [(it) => it.count(), error("no_such_path")],
    [(it) => it.diff("T", "k"), error("no_such_path")],
    [(it) => it.stateGet("T", "k", { at: 1 }), [{ Key: "k" }]],
    [(it) => it.stateGet("T", "k", { at: 1 }), error("no_entry")],
    [(it) => it.stateGet("T", "k", { summaries: true }), [{ Key: "k" }]],
    [(it) => all(it.stateList("T", { at: "2h" })), [[]]],
    [(it) => it.subscribe([], { severity: "error" }).next(), [{}]],
    [(it) => it.subscribe([], { summaries: true }).next(), [{}]],
  ]) {
    await assert.rejects(ask(scripted(response)), { name: "Refused", code: "server_too_old" }, `${ask}`);
  }
});

test("a history that changes between pages is reported", async () => {
  const page = (change, timeline) => [
    { Oldest: 1, Newest: 9, From: 1, To: 3, More: false, Frames: [], ...change },
    200,
    { "X-Tidings-Timeline": timeline },
  ];
  for (const [second, error] of [
    [page({ Oldest: 5 }, "a"), Gone],
    [page({}, "b"), Gone],
    [page({ Newest: 8 }, "a"), Unavailable],
  ]) {
    await assert.rejects(all(scripted(page({ More: true }, "a"), second).history()), error);
  }
});

test("a count keeps 64-bit IDs apart", async () => {
  const values = ["9582305216543619062", "9582305216543619063", '"\\"9582305216543619064"', "0.12345678901234567890"];
  const groups = values.map((value, at) => `{"Values":[${value}],"Count":${4 - at}}`);
  const count = await scripted([
    `{"Total":10,"Groups":[${groups}],"Oldest":1,"Newest":9,"From":1,"To":9,"More":false}`,
  ]).count();
  const expected = [9582305216543619062n, 9582305216543619063n, '"9582305216543619064', 0.12345678901234568];
  assert.deepEqual(
    count.Groups.map(({ Values }) => Values[0]),
    expected,
  );
});

test("a list reports entries that have left the history", async () => {
  const unknown = [];
  const client = scripted([[{ Key: "k" }], 200, { "X-Tidings-At": "4", "X-Tidings-Unknown": "2" }]);
  assert.equal(await keys(client.stateList("T", { at: 4, onUnknown: (entries) => unknown.push(entries) })), "k");
  assert.deepEqual(unknown, [2]);
});
