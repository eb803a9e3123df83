"""Generates SAM templates that combine properties, events, conditions and globals."""

import random

NO_VALUE = {"Ref": "AWS::NoValue"}
ROLE = "arn:aws:iam::000000000000:role/given"
QUEUE, STREAM, TOPIC = {"Fn::GetAtt": ["Queue", "Arn"]}, {"Fn::GetAtt": ["Stream", "Arn"]}, {"Ref": "Topic"}
STAGE = {"Ref": "Stage"}
# The possible values of each property.
SHARED = {
    "MemorySize": [256, {"Fn::If": ["IsLive", 512, NO_VALUE]}],
    "Timeout": [5, 20],
    "Description": ["é", STAGE],
    "Environment": [{"Variables": {"A": "1"}}, {"Variables": {"A": STAGE, "B": 2}}, {"Variables": {"C": TOPIC}}],
    "Tags": [{"a": "1"}, {"a": STAGE, "b": ""}],
    "Tracing": ["Active", "PassThrough", "Disabled"],
    "Architectures": [["arm64"], ["x86_64"]],
    "Layers": [[{"Ref": "Layer"}], ["arn:aws:lambda:us-east-1:111122223333:layer:public:1"]],
    "AutoPublishAlias": ["live", STAGE],
    "DeadLetterQueue": [{"Type": "SQS", "TargetArn": QUEUE}, {"Type": "SNS", "TargetArn": TOPIC}],
    "ReservedConcurrentExecutions": [0, 3],
    "RolePath": ["/team/"],
    "EventInvokeConfig": [{"MaximumRetryAttempts": 1}, {"DestinationConfig": {"OnFailure": {"Type": "SQS"}}}],
}
OWN = {
    "Role": [ROLE, *({"Fn::If": ["IsLive", a, b]} for a in (ROLE, NO_VALUE) for b in (ROLE, NO_VALUE))],
    "Policies": ["AmazonSQSFullAccess", [{"SQSPollerPolicy": {"QueueName": "q"}}, "AmazonS3ReadOnlyAccess"]],
    "FunctionUrlConfig": [{"AuthType": "NONE"}, {"AuthType": "AWS_IAM"}],
    "VersionDescription": ["first"],
}
EVENTS = {
    "SQS": [{"Queue": QUEUE}, {"Queue": QUEUE, "BatchSize": 1, "Enabled": False}],
    "SNS": [{"Topic": TOPIC, "FilterPolicy": {"a": ["b"]}}, {"Topic": TOPIC, "SqsSubscription": True}],
    "Kinesis": [{"Stream": STREAM, "StartingPosition": "LATEST", "DestinationConfig": {"OnFailure": {"Type": "SQS", "Destination": QUEUE}}}],
    "S3": [{"Bucket": {"Ref": "Bucket"}, "Events": "s3:ObjectCreated:*"}],
    "Schedule": [{"Schedule": "rate(1 day)", "Enabled": False}, {"Schedule": "rate(2 days)", "Input": "{}"}],
    "EventBridgeRule": [{"Pattern": {"source": ["a"]}}, {"Pattern": {"source": ["a"]}, "DeadLetterConfig": {"Type": "SQS"}}],
}
ATTRIBUTES = {"Condition": ["IsLive"], "DeletionPolicy": ["Retain", "Delete"], "DependsOn": ["Queue"]}
APPLICATION = {"Parameters": [{"Stage": STAGE}], "Tags": [{"a": "1"}], "TimeoutInMinutes": [5]}


def generate(seed):
    generator = random.Random(seed)

    def some(options):
        return {name: generator.choice(values) for name, values in options.items() if generator.random() < 0.3}

    def serverless(kind, **properties):
        return {"Type": f"AWS::Serverless::{kind}", "Properties": properties} | some(ATTRIBUTES)

    events = {kind: {"Type": kind, "Properties": properties} for kind, properties in some(EVENTS).items()}
    code = generator.choice([{"InlineCode": "pass"}, {"CodeUri": "s3://code/a.zip"}, {"CodeUri": {"Bucket": "code", "Key": STAGE}}])
    plain = ["SQS::Queue", "SNS::Topic", "Kinesis::Stream", "S3::Bucket"]
    return {
        "Transform": "AWS::Serverless-2016-10-31",
        "Parameters": {"Stage": {"Type": "String", "Default": "live"}},
        "Conditions": {"IsLive": {"Fn::Equals": [STAGE, "live"]}},
        "Globals": {"Function": {"Runtime": "python3.13", "Handler": "index.handler"} | some(SHARED)},
        "Resources": {name.split("::")[1]: {"Type": f"AWS::{name}"} for name in plain} | {
            "Function": serverless("Function", Events=events, **code, **some(SHARED | OWN)),
            "Layer": serverless("LayerVersion", ContentUri="s3://code/layer.zip"),
            "Table": serverless("SimpleTable", **some({"PrimaryKey": [{"Name": "n", "Type": "Number"}]})),
            "Application": serverless("Application", Location="https://code.s3.amazonaws.com/a.yaml", **some(APPLICATION)),
        },
    }
