// The TypeScript library, for the tests that all clients share: see README.md.
import { createInterface } from "node:readline";

import { Client } from "../../sdk/typescript/dist/index.js";

const [verb, topic] = process.argv.slice(2);
const client = new Client();
if (verb.startsWith("follow")) {
  for await (const frame of client.subscribe(topic, verb === "follow" ? { after: 0 } : {})) {
    console.log(JSON.stringify(frame));
  }
} else {
  for await (const key of createInterface({ input: process.stdin })) {
    if (verb === "publish") await client.publish(topic, "Told", key);
    else if (!(await client.stateGet(topic, key))) throw new Error("no entry");
    console.log(key);
  }
}
