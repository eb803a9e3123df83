// index.js as `levada functions run` runs it, with AWS's runtime client for Node.js.
const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { createInterface } = require("node:readline");
const { after, before, test } = require("node:test");
const { InvokeCommand, LambdaClient } = require("@aws-sdk/client-lambda");
const { CreateQueueCommand, GetQueueAttributesCommand, SendMessageCommand, SQSClient } = require("@aws-sdk/client-sqs");

const endpoint = process.env.LEVADA_ENDPOINT;
const settings = { endpoint, region: "us-east-1", credentials: { accessKeyId: "any", secretAccessKey: "any" } };
const [lambda, sqs] = [new LambdaClient(settings), new SQSClient(settings)];
const arn = "arn:aws:sqs:us-east-1:000000000000:weighed";
let queue, supervisor, lines;

before(async () => {
  queue = (await sqs.send(new CreateQueueCommand({ QueueName: "weighed" }))).QueueUrl;
  const command = ["functions", "run", "weigh", "--endpoint", endpoint, "--on", arn, "--", "node_modules/.bin/aws-lambda-ric"];
  supervisor = spawn(process.env.LEVADA_BIN, command, { env: { ...process.env, _HANDLER: "index.handler" }, stdio: ["ignore", "pipe", "inherit"] });
  lines = createInterface(supervisor.stdout)[Symbol.asyncIterator]();
  // Its first line says that the broker knows the function.
  await lines.next();
});

after(async () => {
  supervisor.kill("SIGTERM");
  assert.deepEqual(await once(supervisor, "exit"), [0, null]);
});

test("a caller hears what the function answers", { timeout: 90_000 }, async () => {
  const Payload = JSON.stringify({ Records: [{ messageId: "1", body: "250" }, { messageId: "2", body: "50" }] });
  const answer = await lambda.send(new InvokeCommand({ FunctionName: "weigh", Payload, LogType: "Tail" }));
  assert.equal(answer.FunctionError, undefined);
  assert.deepEqual(JSON.parse(Buffer.from(answer.Payload)), { grams: 300 });
  assert.match(Buffer.from(answer.LogResult, "base64").toString(), /300 grams for weigh/);
});

test("a queue's message is done", { timeout: 90_000 }, async () => {
  await sqs.send(new SendMessageCommand({ QueueUrl: queue, MessageBody: "70" }));
  for (let line = ""; !line.includes("70 grams for weigh"); ) line = (await lines.next()).value;
  const names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"];
  const left = async () => (await sqs.send(new GetQueueAttributesCommand({ QueueUrl: queue, AttributeNames: names }))).Attributes;
  while (Object.values(await left()).some((count) => count !== "0"));
});
