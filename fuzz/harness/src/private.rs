//! Self-contained parsers that are private to their crates, compiled here from the same source files.
#![allow(
    dead_code,
    unreachable_pub,
    reason = "only the parsing functions are called"
)]

#[path = "../../../crates/services/analytics/src/limits.rs"]
mod analytics_limits;
#[path = "../../../crates/services/lambda/src/workers/batch_result.rs"]
pub(crate) mod batch_result;
#[path = "../../../crates/services/lambda/src/bounded_json.rs"]
pub(crate) mod bounded_json;
#[path = "../../../crates/services/cloudwatch/generated/shapes.rs"]
pub(crate) mod cloudwatch;
#[path = "../../../crates/tools/sql/src/columns.rs"]
pub(crate) mod columns;
#[path = "../../../crates/tools/sql/src/reference/declaration.rs"]
pub(crate) mod csv_declaration;
#[path = "../../../crates/tools/sql/src/csv_table/mod.rs"]
#[allow(unused_imports, reason = "only the parsing functions are called")]
pub(crate) mod csv_table;
#[path = "../../../crates/services/firehose/generated/shapes.rs"]
pub(crate) mod firehose;
#[path = "../../../crates/cli/src/import/hocon/mod.rs"]
pub(crate) mod hocon;
#[path = "../../../crates/platform/outbound/src/http_auth.rs"]
pub(crate) mod http_auth;
#[path = "../../../crates/tools/console/src/indent.rs"]
pub(crate) mod indent;
#[path = "../../../crates/services/lambda/generated/shapes.rs"]
pub(crate) mod lambda;
#[path = "../../../crates/process/server/src/dev/line_endings.rs"]
pub(crate) mod line_endings;
#[path = "../../../crates/tools/sql/src/names.rs"]
pub(crate) mod names;
#[path = "../../../crates/services/lambda/src/dispatch/outcome.rs"]
pub(crate) mod outcome;
#[path = "../../../crates/tools/console/src/reason.rs"]
pub(crate) mod reason;
#[path = "../../../crates/services/analytics/src/script.rs"]
pub(crate) mod script;
#[path = "../../../crates/tools/sql/src/limits.rs"]
mod sql_limits;
#[path = "../../../crates/tools/sql/src/time.rs"]
pub(crate) mod time;
#[path = "../../../crates/tools/sql/src/tokens.rs"]
pub(crate) mod tokens;

#[path = "../../../crates/platform/identity/src/web_tokens.rs"]
pub(crate) mod web_tokens;
#[path = "../../../crates/tools/console/src/words.rs"]
pub(crate) mod words;

pub(crate) mod limits {
    pub(crate) use super::analytics_limits::*;
    pub(crate) use super::sql_limits::*;
}

/// Whether the text is valid HOCON.
pub(crate) fn is_hocon(text: &str) -> bool {
    hocon::read(text, &|name| (name == "PORT").then(|| "9324".to_owned())).is_ok()
}

/// Whether the headers have an authentication challenge that HTTP delivery supports.
pub(crate) fn has_supported_challenge(headers: &http::HeaderMap) -> bool {
    http_auth::authorization_header(headers, ("user", "password"), "/").is_some()
}
