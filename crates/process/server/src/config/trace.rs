//! `[trace]`: the default sampling rate, and the collector that receives spans.

use http::{HeaderMap, HeaderName, HeaderValue, header};
use levada_admin_model::trace::parse_percent;
use levada_host::trace::Rate;
use levada_outbound::Endpoint;
use percent_encoding::percent_decode_str;

use super::variables::Variables;
use super::{ConfigError, values};

const INVALID_ENDPOINT: &str = "trace.otlp_endpoint must be a URL such as http://collector:4318, without a query; put credentials in trace.otlp_headers";

const TRACES_PATH: &str = "/v1/traces";

/// `[trace]` as it is written.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Table {
    sample_percent: Option<f64>,
    otlp_endpoint: Option<String>,
    otlp_headers: Option<String>,
}

/// The settings of message tracing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// The rate of accounts that have not set one.
    pub rate: Rate,
    /// Where spans are exported to.
    pub collector: Option<Collector>,
}

/// An OTLP/HTTP endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    /// The URL, with its path.
    pub endpoint: Endpoint,
    /// The request headers. Configured values are marked as sensitive.
    pub headers: HeaderMap,
}

pub(super) fn overlay(table: &mut Table, variables: &Variables<'_>) -> Result<(), ConfigError> {
    variables.set(
        "LEVADA_TRACE_SAMPLE_PERCENT",
        &mut table.sample_percent,
        parse_percent,
    )?;
    variables.set(
        "LEVADA_TRACE_OTLP_ENDPOINT",
        &mut table.otlp_endpoint,
        values::text,
    )?;
    variables.set(
        "LEVADA_TRACE_OTLP_HEADERS",
        &mut table.otlp_headers,
        values::text,
    )
}

/// `is_local` says whether this is a single node that other machines cannot reach. Errors quote no value, which could be secret.
pub(super) fn complete(table: Table, is_local: bool) -> Result<Trace, ConfigError> {
    let invalid = |message: &str| ConfigError::Inconsistent(message.to_owned());
    let percent = table
        .sample_percent
        .unwrap_or(if is_local { 100.0 } else { 0.0 });
    if !(0.0..=100.0).contains(&percent) {
        return Err(invalid("trace.sample_percent must be from 0 to 100"));
    }
    let collector = match (table.otlp_endpoint, table.otlp_headers) {
        (None, None) => None,
        (None, Some(_)) => {
            return Err(invalid(
                "trace.otlp_headers is set but trace.otlp_endpoint is not",
            ));
        }
        (Some(url), list) => Some(Collector {
            endpoint: endpoint(&url).ok_or_else(|| invalid(INVALID_ENDPOINT))?,
            headers: headers(&list.unwrap_or_default()).ok_or_else(|| {
                invalid("trace.otlp_headers must have the form name=value,name=value")
            })?,
        }),
    };
    Ok(Trace {
        rate: Rate::from_percent(percent),
        collector,
    })
}

fn endpoint(url: &str) -> Option<Endpoint> {
    let endpoint = Endpoint::parse(url.trim())
        .ok()
        .filter(|_| !url.contains(['@', '?']))?;
    let base = endpoint
        .path_and_query()
        .trim_end_matches('/')
        .trim_end_matches(TRACES_PATH);
    Some(endpoint.with_path(format!("{base}{TRACES_PATH}")))
}

/// Parses the format of `OTEL_EXPORTER_OTLP_HEADERS`.
fn headers(list: &str) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for pair in list.split(',').filter(|pair| !pair.trim().is_empty()) {
        let (name, value) = pair.split_once('=')?;
        let mut value =
            HeaderValue::try_from(Vec::from_iter(percent_decode_str(value.trim()))).ok()?;
        value.set_sensitive(true);
        headers
            .try_insert(HeaderName::try_from(name.trim()).ok()?, value)
            .ok()?;
    }
    headers
        .try_insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/x-protobuf"),
        )
        .ok()?;
    Some(headers)
}
