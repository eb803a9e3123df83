//! `AWS::Serverless::Application`: a nested stack.

use serde_json::json;

use super::expansion::{Expansion, Source};
use super::fields::Fields;

pub(super) fn expand(
    out: &mut Expansion<'_>,
    source: &Source,
    mut properties: Fields,
) -> Result<(), String> {
    let location = properties.required("Location")?;
    if location.get("ApplicationId").is_some() {
        return Err("the Serverless Application Repository is not supported; set Location to the application's template".to_owned());
    }
    let mut tags = properties.tags()?;
    tags.insert(0, json!({"Key": "lambda:createdBy", "Value": "SAM"}));
    let properties = properties.with("TemplateURL", location).with("Tags", tags);
    out.add(
        &source.id,
        "AWS::CloudFormation::Stack",
        source.attributes.clone(),
        properties,
    );
    Ok(())
}
