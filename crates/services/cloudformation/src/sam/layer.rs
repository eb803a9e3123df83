//! `AWS::Serverless::LayerVersion`. Its logical ID contains a hash of its properties, so each change publishes a version.

use serde_json::json;

use super::expansion::{Expansion, Source};
use super::fields::{Fields, code_location};
use super::references::hashed_id;

pub(super) fn expand(
    out: &mut Expansion<'_>,
    source: &Source,
    mut properties: Fields,
) -> Result<(), String> {
    for name in ["LayerName", "Description", "LicenseInfo", "RetentionPolicy"] {
        let value = out.resolve_all(properties.take(name));
        properties.set(name, value);
    }
    let mut attributes = source.attributes.clone();
    let hashed = attributes
        .clone()
        .split_off(&["Condition", "DependsOn"])
        .with("Type", "AWS::Serverless::LayerVersion")
        .with("Properties", properties.clone());
    let id = hashed_id(&source.id, &json!({ &source.id: hashed }));
    out.ignore(&source.id, &mut properties, &["PublishLambdaVersion"]);
    let policy = properties
        .optional("RetentionPolicy")
        .or_else(|| attributes.optional("DeletionPolicy"));
    let policy = policy.unwrap_or_else(|| "Retain".into());
    let policy = ["Retain", "Delete"].into_iter().find(|name| {
        policy
            .as_str()
            .is_some_and(|text| text.eq_ignore_ascii_case(name))
    });
    attributes.set(
        "DeletionPolicy",
        policy.ok_or("RetentionPolicy must be Retain or Delete")?,
    );
    let content = code_location(properties.take("ContentUri"))?;
    properties
        .0
        .entry("LayerName")
        .or_insert_with(|| source.id.as_str().into());
    out.add(
        &id,
        "AWS::Lambda::LayerVersion",
        attributes,
        properties.with("Content", content),
    );
    out.aliases.insert(source.id.clone(), id);
    Ok(())
}
