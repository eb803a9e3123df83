// An upload notifies a function, which counts the file's words. A rule sends the result to a queue.
const cdk = require("aws-cdk-lib");
const events = require("aws-cdk-lib/aws-events");
const targets = require("aws-cdk-lib/aws-events-targets");
const lambda = require("aws-cdk-lib/aws-lambda");
const s3 = require("aws-cdk-lib/aws-s3");
const deployment = require("aws-cdk-lib/aws-s3-deployment");
const notifications = require("aws-cdk-lib/aws-s3-notifications");
const sqs = require("aws-cdk-lib/aws-sqs");

const stack = new cdk.Stack(new cdk.App(), "Uploads");
const bucket = new s3.Bucket(stack, "Documents", { removalPolicy: cdk.RemovalPolicy.DESTROY, autoDeleteObjects: true });
const bus = new events.EventBus(new cdk.NestedStack(stack, "Shared"), "Bus");
const results = new sqs.Queue(stack, "Results");

new deployment.BucketDeployment(stack, "Sources", {
  sources: [deployment.Source.asset("counter")],
  destinationBucket: bucket,
  destinationKeyPrefix: "sources",
});

const counter = new lambda.Function(stack, "Counter", {
  runtime: lambda.Runtime.PYTHON_3_15,
  code: lambda.Code.fromAsset("counter"),
  handler: "counter.handler",
  timeout: cdk.Duration.seconds(30),
  environment: { BUS: bus.eventBusName },
});
bucket.grantRead(counter);
bus.grantPutEventsTo(counter);
bucket.addObjectCreatedNotification(new notifications.LambdaDestination(counter), { suffix: ".txt" });

const message = events.RuleTargetInput.fromText(`${events.EventField.fromPath("$.detail.count")} words`);
new events.Rule(stack, "Counted", {
  eventBus: bus,
  eventPattern: { source: ["counter"] },
  targets: [new targets.SqsQueue(results, { message })],
});

new cdk.CfnOutput(stack, "BucketName", { value: bucket.bucketName });
new cdk.CfnOutput(stack, "QueueUrl", { value: results.queueUrl });
