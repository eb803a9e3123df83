// worker.js as a process, fed by enqueue.js.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { CreateQueueCommand, ReceiveMessageCommand, SendMessageCommand } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";
import { enqueue } from "./enqueue.js";
import { queue } from "./queue.js";

const { sqs } = queue;
const create = async (QueueName, Attributes) => (await sqs.send(new CreateQueueCommand({ QueueName, Attributes }))).QueueUrl;
const receive = async (QueueUrl, WaitTimeSeconds) =>
  (await sqs.send(new ReceiveMessageCommand({ QueueUrl, WaitTimeSeconds }))).Messages ?? [];

test("every mail is written, and one that cannot be goes to the dead letters", { timeout: 90_000 }, async (context) => {
  const dead = await create("dead-mails");
  const deadLetterTargetArn = "arn:aws:sqs:us-east-1:000000000000:dead-mails";
  await create("mails", { RedrivePolicy: JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 2 }) });
  const people = Array.from({ length: 25 }, (_, n) => ({ to: `${n}@example.com`, name: `№ ${n}`, language: n % 2 ? "de" : "en" }));
  await enqueue([{ to: "nobody@example.com", name: "Nobody", language: "tlh" }, ...people]);

  const worker = spawn(process.execPath, ["worker.js"], { stdio: ["ignore", "pipe", "inherit"] });
  context.after(() => worker.kill("SIGKILL"));
  const written = [];
  for await (const line of createInterface(worker.stdout)) {
    written.push(line);
    if (written.length === people.length) break;
  }
  assert.deepEqual(
    written.sort(),
    people.map(({ to, name, language }) => `${to}: ${language === "de" ? "Guten Tag" : "Hello"}, ${name}`).sort(),
  );
  const [letter] = await receive(dead, 20);
  assert.equal(JSON.parse(letter.Body).name, "Nobody");

  worker.kill("SIGTERM");
  assert.deepEqual(await once(worker, "exit"), [0, null]);
  assert.deepEqual(await receive(queue.queueUrl, 0), []);
});

test("a message stays hidden for as long as its handler beats", { timeout: 90_000 }, async (context) => {
  const queueUrl = await create("slow");
  await sqs.send(new SendMessageCommand({ QueueUrl: queueUrl, MessageBody: "slow" }));
  let others;
  const consumer = Consumer.create({
    sqs,
    queueUrl,
    waitTimeSeconds: 1,
    visibilityTimeout: 4,
    heartbeatInterval: 1,
    handleMessage: async (message) => {
      others = await receive(queueUrl, 7);
      return message;
    },
  });
  // The last beat may come after the message was deleted.
  consumer.on("error", (error) => console.error(error.message));
  context.after(() => consumer.stop());
  consumer.start();
  // `events.once` would reject on that error.
  await new Promise((resolve) => consumer.once("message_processed", resolve));
  assert.deepEqual(others, []);
});
