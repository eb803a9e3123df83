//! Firehose: delivery to an HTTP endpoint, with a built-in bucket for errors.

use serde_json::{Value, json};

use crate::harness::{URL, run, sleep_secs};
use crate::resources::{Metric, ROLE, base64, items, text};

#[test]
fn rejected_records_are_stored_as_errors_and_do_not_count_as_delivered() {
    run(async |node| {
        node.s3("PUT /errors").await?;
        node.destinations.respond(|_| (500, "x".repeat(1_000)));
        let split = json!({"Type": "RecordDeAggregation", "Parameters": [{"ParameterName": "SubRecordType", "ParameterValue": "JSON"}]});
        let destination = json!({
            "EndpointConfiguration": {"Url": URL}, "RetryOptions": {"DurationInSeconds": 0},
            "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 60},
            "ProcessingConfiguration": {"Enabled": true, "Processors": [split]},
            "S3Configuration": {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::errors", "Prefix": "ok/", "ErrorOutputPrefix": "bad/"},
        });
        node.firehose("CreateDeliveryStream", json!({"DeliveryStreamName": "logs", "HttpEndpointDestinationConfiguration": destination})).await?;
        let records = vec![json!({"Data": base64(&"{}".repeat(500))}); 16];
        node.firehose(
            "PutRecordBatch",
            json!({"DeliveryStreamName": "logs", "Records": records}),
        )
        .await?;
        sleep_secs(150.0).await;

        let status = node
            .admin(
                "firehose/show",
                json!({"name": "logs", "region": "us-east-1"}),
            )
            .await?;
        assert_eq!(status["waiting"], 0, "{status}");
        assert!(text(&status["refusal"]["why"]).contains("500"), "{status}");
        let objects: Vec<Value> =
            items(&node.s3("GET /errors?list-type=2&prefix=bad/").await?["Contents"]);
        assert_eq!(objects.len(), 2);
        let mut lines = 0;
        for object in objects {
            lines += text(
                &node
                    .s3(&format!("GET /errors/{}", text(&object["Key"])))
                    .await?,
            )
            .lines()
            .count();
        }
        assert_eq!(lines, 8_000);
        for name in [
            "DeliveryToHttpEndpoint.Success",
            "DeliveryToHttpEndpoint.Records",
        ] {
            let metric = Metric("AWS/Firehose", name, &[("DeliveryStreamName", "logs")]);
            assert_eq!(metric.read(node).await?.sum, 0.0, "{name}");
        }
        Ok(())
    });
}
