//! The disk space of a node that is never restarted.

use serde_json::json;

use crate::harness::{run, sleep_secs};
use crate::lag::dynamodb;

const ITEMS: usize = 200;
const ITEM_BYTES: usize = 20_000;
/// Longer than the interval of checkpoints.
const CHECKPOINT_SECS: f64 = 610.0;

#[test]
fn unused_space_of_the_checkpoints_is_released_without_disk_pressure() {
    run(async |node| {
        let table = json!({
            "TableName": "items", "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        });
        dynamodb(node, "CreateTable", &table).await?;
        // The second round leaves a few live pages in the file of the first.
        for (text, count) in [("a", ITEMS), ("b", ITEMS * 9 / 10)] {
            for id in 0..count {
                let item =
                    json!({"id": {"S": id.to_string()}, "text": {"S": text.repeat(ITEM_BYTES)}});
                dynamodb(
                    node,
                    "PutItem",
                    &json!({"TableName": "items", "Item": item}),
                )
                .await?;
            }
            sleep_secs(CHECKPOINT_SECS).await;
        }
        let files = std::fs::read_dir(node.data_dir.join("checkpoints/pages")).unwrap();
        let bytes: u64 = files
            .map(|file| file.unwrap().metadata().unwrap().len())
            .sum();
        let percent = 100 * bytes as usize / (ITEMS * ITEM_BYTES);
        assert!((100..150).contains(&percent), "{percent} % of the items");
        Ok(())
    });
}
