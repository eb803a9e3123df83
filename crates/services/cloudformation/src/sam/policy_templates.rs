//! SAM's policy templates for the services that Levada has.

use serde_json::{Map, Value, json};

use super::fields::{allow, policy_document};

/// Prefixes of the templates whose permissions have no use in Levada.
const ABSENT_SERVICES: &str = "AMI AWSSecretsManager Acm Athena CodeCommit CodePipeline Comprehend CostExplorer DynamoDBBackup \
    DynamoDBRestore EC2 EFS EKS Ecs Elastic MobileAnalytics Organizations Pinpoint Polly Rekognition Route53 SES \
    SageMaker ServerlessRepo StepFunctions Textract VPC";

const BUCKET: &str = "${BucketName} ${BucketName}/*";
const TABLE: &str = "table/${TableName} table/${TableName}/index/*";

/// One row for each statement: the template, the service, the resource parts of the ARNs, and the actions.
#[rustfmt::skip]
const STATEMENTS: &[(&str, &str, &str, &str)] = &[
    ("CloudFormationDescribeStacksPolicy", "cloudformation", "stack/*", "DescribeStacks"),
    ("CloudWatchDashboardPolicy", "cloudwatch", "*", "GetDashboard ListDashboards ListMetrics PutDashboard"),
    ("CloudWatchDescribeAlarmHistoryPolicy", "cloudwatch", "*", "DescribeAlarmHistory"),
    ("CloudWatchPutMetricPolicy", "cloudwatch", "*", "PutMetricData"),
    ("DynamoDBCrudPolicy", "dynamodb", TABLE, "BatchGetItem BatchWriteItem ConditionCheckItem DeleteItem DescribeTable GetItem PutItem Query Scan UpdateItem"),
    ("DynamoDBReadPolicy", "dynamodb", TABLE, "BatchGetItem DescribeTable GetItem Query Scan"),
    ("DynamoDBReconfigurePolicy", "dynamodb", "table/${TableName}", "UpdateTable"),
    ("DynamoDBStreamReadPolicy", "dynamodb", "table/${TableName}/stream/${StreamName}", "DescribeStream GetRecords GetShardIterator"),
    ("DynamoDBStreamReadPolicy", "dynamodb", "table/${TableName}/stream/*", "ListStreams"),
    ("DynamoDBWritePolicy", "dynamodb", TABLE, "BatchWriteItem PutItem UpdateItem"),
    ("EventBridgePutEventsPolicy", "events", "event-bus/${EventBusName}", "PutEvents"),
    ("FilterLogEventsPolicy", "logs", "log-group:${LogGroupName}:*", "FilterLogEvents"),
    ("FirehoseCrudPolicy", "firehose", "deliverystream/${DeliveryStreamName}", "CreateDeliveryStream DeleteDeliveryStream DescribeDeliveryStream PutRecord PutRecordBatch UpdateDestination"),
    ("FirehoseWritePolicy", "firehose", "deliverystream/${DeliveryStreamName}", "PutRecord PutRecordBatch"),
    ("KMSDecryptPolicy", "kms", "key/${KeyId}", "Decrypt"),
    ("KMSEncryptPolicy", "kms", "key/${KeyId}", "Encrypt"),
    ("KMSEncryptPolicy_v2", "kms", "key/${KeyId}", "Encrypt GenerateDataKey*"),
    ("KinesisCrudPolicy", "kinesis", "stream/${StreamName}", "AddTagsToStream CreateStream DecreaseStreamRetentionPeriod DeleteStream DescribeStream DescribeStreamSummary GetShardIterator \
        IncreaseStreamRetentionPeriod ListTagsForStream MergeShards PutRecord PutRecords RemoveTagsFromStream SplitShard"),
    ("KinesisStreamReadPolicy", "kinesis", "stream/*", "DescribeLimits ListStreams"),
    ("KinesisStreamReadPolicy", "kinesis", "stream/${StreamName}", "DescribeStream DescribeStreamSummary GetRecords GetShardIterator"),
    ("LambdaInvokePolicy", "lambda", "function:${FunctionName}*", "InvokeFunction"),
    ("S3CrudPolicy", "s3", BUCKET, "DeleteObject GetBucketLocation GetLifecycleConfiguration GetObject GetObjectVersion ListBucket PutLifecycleConfiguration PutObject PutObjectAcl"),
    ("S3FullAccessPolicy", "s3", BUCKET, "DeleteObject DeleteObjectTagging GetBucketLocation GetLifecycleConfiguration GetObject GetObjectAcl GetObjectTagging GetObjectVersion ListBucket \
        PutLifecycleConfiguration PutObject PutObjectAcl PutObjectTagging"),
    ("S3ReadPolicy", "s3", BUCKET, "GetBucketLocation GetLifecycleConfiguration GetObject GetObjectVersion ListBucket"),
    ("S3WritePolicy", "s3", BUCKET, "PutLifecycleConfiguration PutObject PutObjectAcl"),
    ("SNSCrudPolicy", "sns", "${TopicName}*", "CreateTopic ListSubscriptionsByTopic Publish SetTopicAttributes Subscribe"),
    ("SNSPublishMessagePolicy", "sns", "${TopicName}", "Publish"),
    ("SQSPollerPolicy", "sqs", "${QueueName}", "ChangeMessageVisibility* DeleteMessage* GetQueueAttributes ReceiveMessage"),
    ("SQSSendMessagePolicy", "sqs", "${QueueName}", "SendMessage*"),
    ("SSMParameterReadPolicy", "ssm", "*", "DescribeParameters"),
    ("SSMParameterReadPolicy", "ssm", "parameter/${ParameterName}", "GetParameter GetParameters GetParametersByPath"),
    ("SSMParameterWithSlashPrefixReadPolicy", "ssm", "*", "DescribeParameters"),
    ("SSMParameterWithSlashPrefixReadPolicy", "ssm", "parameter${ParameterName}", "GetParameter GetParameters GetParametersByPath"),
];

pub(super) fn is_for_absent_service(template: &str) -> bool {
    ABSENT_SERVICES
        .split(' ')
        .any(|prefix| template.starts_with(prefix))
}

/// The policy document of a template.
pub(super) fn expand(template: &str, arguments: &Value) -> Result<Value, String> {
    let mut statements = Vec::new();
    for (_, service, resources, actions) in STATEMENTS.iter().filter(|row| row.0 == template) {
        let arns: Result<Value, _> = resources
            .split(' ')
            .map(|resource| arn(service, resource, arguments))
            .collect();
        let arns =
            arns.map_err(|parameter| format!("policy template {template} requires {parameter}"))?;
        statements.push(allow(service, actions, &arns));
    }
    if statements.is_empty() {
        return Err(format!("unknown policy template {template}"));
    }
    Ok(policy_document(&statements))
}

/// Builds a resource ARN from a policy template's arguments. The error is the name of a missing parameter.
fn arn<'a>(service: &str, resource: &'a str, arguments: &Value) -> Result<Value, &'a str> {
    if resource == "*" {
        return Ok(resource.into());
    }
    let scope = if service == "s3" {
        ":"
    } else {
        "${AWS::Region}:${AWS::AccountId}"
    };
    let text = format!("arn:${{AWS::Partition}}:{service}:{scope}:{resource}");
    let parameters = resource.split(['{', '}']).skip(1).step_by(2);
    let values = parameters
        .map(|name| Ok((name.to_owned(), arguments.get(name).ok_or(name)?.clone())))
        .collect::<Result<Map<_, _>, &str>>()?;
    Ok(if values.is_empty() {
        json!({"Fn::Sub": text})
    } else {
        json!({"Fn::Sub": [text, values]})
    })
}
