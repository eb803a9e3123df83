//! How the gateway recognizes, routes and audits Lambda's requests.

use http::{Method, Uri};
use levada_wire::Api;
use levada_wire::api::{AuditParameters, Rest};
use percent_encoding::percent_decode_str;

use crate::shapes::Action;

/// The prefix of the routes that AWS does not have.
pub(crate) const EXTENSION_PREFIX: &str = "/_functions/";
/// The prefix of the routes for function hosts.
const HOST_PREFIX: &str = "/_function-host/";

/// Lambda's API.
pub static API: Api = Api {
    rest: Some(Rest {
        owns_path: |path| {
            has_api_version(path)
                || path.starts_with(EXTENSION_PREFIX)
                || path.starts_with(HOST_PREFIX)
        },
        action: |method, uri| Some(route(method, uri)? as usize),
        opaque: &["Invoke", "InvokeAsync", "ServeFunction"],
        is_streaming: |method, path| method == Method::POST && extension(path) == Some("exchange"),
        unsigned_payload: &[],
        audit_parameters,
        encode_error: crate::error::encode,
    }),
    unaudited: &["Invoke", "ServeFunction", "PutFunctionLogs"],
    // This read is audited because it issues credentials.
    audited: &["GetHostedFunction"],
    uploads: &[
        "CreateFunction",
        "PublishLayerVersion",
        "UpdateFunctionCode",
    ],
    deployments: &[
        "CreateFunction",
        "PublishLayerVersion",
        "UpdateFunctionCode",
        "UpdateFunctionConfiguration",
    ],
    ..Api::new("lambda", Action::NAMES)
};

/// Whether a path starts with a date, as in `/2015-03-31/`.
fn has_api_version(path: &str) -> bool {
    const PATTERN: [u8; 12] = *b"/0000-00-00/";
    let mask = |byte: u8| if byte.is_ascii_digit() { b'0' } else { byte };
    path.bytes().take(PATTERN.len()).map(mask).eq(PATTERN)
}

/// The rest of a path after `/_functions/NAME/`.
fn extension(path: &str) -> Option<&str> {
    Some(path.strip_prefix(EXTENSION_PREFIX)?.split_once('/')?.1)
}

fn route(method: &Method, uri: &Uri) -> Option<Action> {
    Action::route(method, uri).filter(|action| {
        *action != Action::ServeFunction
            || matches!(extension(uri.path()), Some("next" | "exchange"))
    })
}

fn audit_parameters(method: &Method, uri: &Uri) -> AuditParameters {
    let (first, second) = match route(method, uri).map_or("", Action::name) {
        "" => return Vec::new(),
        "TagResource" | "UntagResource" => ("resourceArn", "name"),
        "DeleteCodeSigningConfig" | "UpdateCodeSigningConfig" => ("codeSigningConfigArn", "name"),
        "RemovePermission" => ("functionName", "statementId"),
        action if action.contains("EventSourceMapping") => ("uUID", "name"),
        action if action.contains("Layer") => ("layerName", "versionNumber"),
        _ => ("functionName", "name"),
    };
    // Collections and names alternate: `/VERSION/layers/NAME/versions/NUMBER/policy/STATEMENT`.
    let skipped = if uri.path().starts_with(EXTENSION_PREFIX) {
        2
    } else {
        3
    };
    let names = uri.path().split('/').skip(skipped).step_by(2);
    let names = names.map(|name| percent_decode_str(name).decode_utf8_lossy().into_owned());
    let qualifier = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
        .find(|(key, _)| key == "Qualifier")
        .map(|(_, value)| ("qualifier", value.into_owned()));
    [first, second, "statementId"]
        .into_iter()
        .zip(names)
        .chain(qualifier)
        .collect()
}
