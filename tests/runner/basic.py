"""The basic tier, which plain `scripts/test` runs. It is also the fixed part of CI, so its cost has a budget.

Its tests must not need root, a tool from scripts/setup, or a package that is missing from tests/requirements.txt.
"""

# The boto3 tests of each crate in crates/services, as tests/clients/test_NAME.py.
SERVICE_TESTS = {
    "analytics": ("analytics", "analytics_configuration"),
    "cloudformation": ("stacks", "template_language"),
    "cloudtrail": ("cloudtrail",),
    "cloudwatch": ("cloudwatch", "alarms", "composite_alarms"),
    "dynamodb": ("dynamodb_items", "dynamodb_tables"),
    "dynamodbstreams": ("table_streams",),
    "events": ("events", "aws_events"),
    "firehose": ("firehose_settings", "firehose_views"),
    "glue": ("firehose_settings",),
    "iam": ("iam_accounts", "iam_members", "permissions", "simulate"),
    "kinesis": ("kinesis_streams", "kinesis_shards", "kinesis_records", "kinesis_fan_out"),
    "kms": ("kms",),
    "lambda": ("aws_lambda", "functions_kept", "functions_settings", "functions_versions", "functions_permissions"),
    "logs": ("log_metrics",),
    "pipes": ("pipes",),
    "s3": ("s3_objects", "s3_notifications"),
    "scheduler": ("scheduler",),
    "sns": ("aws_sns", "sns_topics", "sns_subscriptions", "sns_filters", "sns_publish"),
    "sqs": ("aws_sqs", "queues", "messages", "attributes", "fifo", "dead_letters", "query_protocol"),
    "ssm": ("ssm",),
    "sts": ("policy_limits",),
    "tagging": ("resource_tags",),
    "video": ("video_playback",),
}
CLUSTER_TESTS = ("failover",)
FILES = {f"clients/test_{name}.py" for names in (*SERVICE_TESTS.values(), CLUSTER_TESTS) for name in names}


def is_basic(job_name: str) -> bool:
    return job_name in FILES or job_name in ("services", "sim/smoke") or job_name.startswith("unit/core/")
