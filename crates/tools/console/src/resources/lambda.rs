//! The settings of a function.

use bytes::Bytes;
use http::Method;
use serde::Deserialize;

use super::{to_rows, values};
use crate::api::{self, Attributes};
use crate::documents::PageError;
use crate::form::{Field, Kind};
use crate::view::View;

pub(crate) const TEXTS: [Field; 4] = [
    Field::text("Description", "Description"),
    Field::text("Runtime", "Runtime").required(),
    Field::text("Handler", "Handler").required(),
    Field::text("Role", "Execution role").required(),
];
pub(crate) const NUMBERS: [Field; 2] = [
    Field::number("Timeout", "Timeout", 1, 900, "seconds").required(),
    Field::number("MemorySize", "Memory", 128, 10_240, "MB").required(),
];
pub(crate) const ENVIRONMENT: Field = Field::new(
    "Environment",
    "Environment variables",
    Kind::Rows {
        noun: "variable",
        types: &[],
    },
);
pub(crate) const REVISION: Field = Field::new("RevisionId", "", Kind::Hidden);

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Configuration {
    description: String,
    runtime: String,
    handler: String,
    role: String,
    timeout: u64,
    memory_size: u64,
    environment: Environment,
    revision_id: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Environment {
    variables: Attributes,
}

pub(crate) async fn attributes(view: &View<'_>, name: &str) -> Result<Attributes, PageError> {
    let response = api::send(
        view,
        api::lambda(Method::GET, name, "/configuration"),
        Bytes::new(),
    )
    .await?;
    let function: Configuration = api::decode_json(response.body())?;
    Ok(values([
        ("Description", function.description),
        ("Runtime", function.runtime),
        ("Handler", function.handler),
        ("Role", function.role),
        ("Timeout", function.timeout.to_string()),
        ("MemorySize", function.memory_size.to_string()),
        (ENVIRONMENT.name, to_rows(&function.environment.variables)),
        (REVISION.name, function.revision_id),
    ]))
}
