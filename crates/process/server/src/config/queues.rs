//! `[[queues]]`: the queues that are created at startup.

use std::collections::BTreeMap;

use levada_sqs::{DeclaredQueues, QueueDeclaration};
use levada_types::{AccountId, QueueArn, QueueName, Region};

use super::{ConfigError, fields};

/// One `[[queues]]` table as it is written.
#[derive(Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    #[serde(deserialize_with = "fields::queue_name")]
    name: QueueName,
    #[serde(default, deserialize_with = "fields::account")]
    account: Option<AccountId>,
    #[serde(default, deserialize_with = "fields::region")]
    region: Option<Region>,
    #[serde(default, deserialize_with = "fields::attributes")]
    attributes: BTreeMap<String, String>,
    #[serde(default)]
    tags: BTreeMap<String, String>,
}

/// Fills in the default account and region, and validates the queues.
pub(super) fn complete(
    tables: Vec<Table>,
    account: AccountId,
    region: &Region,
) -> Result<DeclaredQueues, ConfigError> {
    let declarations: Vec<_> = tables
        .into_iter()
        .map(|table| QueueDeclaration {
            arn: QueueArn {
                account: table.account.unwrap_or(account),
                region: table.region.unwrap_or_else(|| region.clone()),
                name: table.name,
            },
            attributes: table.attributes,
            tags: table.tags,
        })
        .collect();
    DeclaredQueues::new(&declarations).map_err(ConfigError::Inconsistent)
}
