// Compiled, but never run: what the compiler accepts and rejects in programs that use the package.
import type { Client } from "../src/index.js";

interface Events {
  Backup: { Done: { size: number }; Failed: { reason: string } };
  Volume: { Started: null };
}

export async function declaredEventsAreChecked(client: Client<Events>): Promise<void> {
  await client.publish("Backup", "Done", "orders", { size: 7 });
  await client.publish("Volume", "Started");
  // @ts-expect-error: a topic that is not declared
  await client.publish("Backups", "Done", "orders", { size: 7 });
  // @ts-expect-error: a type of another topic
  await client.publish("Backup", "Started");
  // @ts-expect-error: another payload
  await client.publish("Backup", "Done", "orders", { size: "7" });
  // @ts-expect-error: no payload
  await client.publish("Backup", "Done");
  await client.publishAll([{ Topic: "Backup", Type: "Failed", Payload: { reason: "disk full" } }]);
  // @ts-expect-error: the payload of another type
  await client.publishAll([{ Topic: "Backup", Type: "Done", Payload: { reason: "disk full" } }]);

  for await (const frame of client.subscribe(["Backup:orders"], { after: 0 })) {
    for (const event of frame.Events) {
      const topic: "Backup" = event.Topic;
      if (event.Type === "Done") console.log(topic, event.Payload.size.toFixed());
      else console.log(event.Payload.reason.trim());
      // @ts-expect-error: not selected
      if (event.Topic === "Volume") return;
    }
  }
  for await (const frame of client.subscribe()) {
    for (const event of frame.Events) if (event.Topic === "Volume") console.log(event.Type === "Started");
  }
  for await (const frame of client.subscribe("Volume")) console.log(frame.Events[0]?.Type === "Started");
  // @ts-expect-error: a topic that is not declared
  client.subscribe(["Backups"]);
}

export async function questionsAreChecked(client: Client<Events>): Promise<void> {
  for await (const event of client.history("Backup", { since: new Date(), until: "2h", summaries: true })) {
    if (event.Type === "Done") console.log(event.Payload.size.toFixed(), event.Summary.Sentence);
  }
  // @ts-expect-error: the summary was not requested
  for await (const event of client.history()) console.log(event.Summary.Sentence);
  for await (const frame of client.subscribe("Volume", { severity: "error", summaries: true })) {
    console.log(frame.Events[0]?.Summary.Node);
  }
  // @ts-expect-error: not a severity
  await client.count("Backup", { severity: "fatal" });
  for (const change of (await client.diff("Job", "web", { from: 4, to: "today" })).Changes) {
    if (change.Change !== "added") console.log(change.Old);
  }
}

class Size {
  bytes = 7;
}

export async function anyEventIsAcceptedWithoutDeclaration(client: Client, topics: string[]): Promise<void> {
  await client.publish("Backup", "Done", "orders", new Size());
  await client.publishAll([{ Topic: "Backup", Type: "Done", Payload: new Size() }]);
  // @ts-expect-error: a payload is an object
  await client.publish("Backup", "Done", "orders", 7);
  for await (const frame of client.subscribe(topics, { after: 0 })) {
    for (const event of frame.Events) console.log(event.Topic.length, Object.keys(event.Payload ?? {}));
  }
}
