//! `AWS::Serverless::SimpleTable`: a table with only a partition key.

use serde_json::json;

use super::expansion::{Expansion, Source};
use super::fields::Fields;

pub(super) fn expand(
    out: &mut Expansion<'_>,
    source: &Source,
    mut properties: Fields,
) -> Result<(), String> {
    let mut key = properties.object("PrimaryKey")?;
    let name = key.optional("Name").unwrap_or_else(|| "id".into());
    let kind = match out
        .resolve(key.optional("Type").unwrap_or_else(|| "String".into()))
        .as_str()
    {
        Some("String") => "S",
        Some("Number") => "N",
        Some("Binary") => "B",
        _ => return Err("PrimaryKey.Type must be String, Number or Binary".to_owned()),
    };
    properties.set(
        "AttributeDefinitions",
        json!([{"AttributeName": name, "AttributeType": kind}]),
    );
    properties.set(
        "KeySchema",
        json!([{"AttributeName": name, "KeyType": "HASH"}]),
    );
    if !properties.0.contains_key("ProvisionedThroughput") {
        properties.set("BillingMode", "PAY_PER_REQUEST");
    }
    for tag in properties.tags()? {
        properties.push("Tags", tag);
    }
    out.add(
        &source.id,
        "AWS::DynamoDB::Table",
        source.attributes.clone(),
        properties,
    );
    key.finish()
}
