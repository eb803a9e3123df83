//! `api-destinations/list` and `api-destinations/show`, which require the permissions of `ListApiDestinations` and
//! `DescribeApiDestination`. No response contains a credential.

use levada_admin_model::endpoints::{ApiDestination, ApiDestinationList};
use levada_admin_model::routes::Usage;
use levada_broker::{Broker, Document as _};
use levada_host::admin::inspection::Inspection;
use levada_host::admin::{AdminCall, ViewError};

use super::model::{Connection, Destination};
use crate::limits::CONNECTIONS_MAX;
use crate::model::row_prefix;

pub(crate) async fn list(inspection: &Inspection<'_>) -> Result<ApiDestinationList, ViewError> {
    let scope = &inspection.scope;
    let (broker, prefix) = (&scope.broker, row_prefix(scope.account, &scope.region));
    let after = inspection.after().map(|name| format!("{prefix}{name}"));
    // Only the rows of this page are decoded. Concurrent requests can create a few more than the quota.
    let rows = broker
        .catalog()
        .values(
            Destination::KIND,
            &prefix,
            after.as_deref(),
            2 * CONNECTIONS_MAX,
        )
        .into_iter()
        .filter(|(name, _)| inspection.matches(name.strip_prefix(&prefix).unwrap_or(name)))
        .filter_map(|(name, _)| broker.catalog().document::<Destination>(&name))
        .filter(|row| inspection.call.may_list(&row.arn));
    let (rows, after) = inspection.page(rows, |row| row.settings.name.clone());
    let arns = rows.iter().map(|row| row.arn.clone()).collect();
    let rows = rows.into_iter().zip(inspection.usage_totals(arns).await?);
    Ok(ApiDestinationList {
        origin: scope.origin(),
        api_destinations: rows
            .map(|(row, usage)| describe(broker, row, usage))
            .collect(),
        after,
    })
}

/// The ARN of an existing destination ends with a UUID.
pub(crate) fn selected_destination(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let inspection = Inspection::local(call)?;
    let name = inspection.name();
    let absent = || {
        inspection
            .scope
            .arn("events", &format!("api-destination/{name}"))
    };
    Ok(vec![find(&inspection)?.map_or_else(absent, |row| row.arn)])
}

fn find(inspection: &Inspection<'_>) -> Result<Option<Destination>, ViewError> {
    let scope = &inspection.scope;
    let key = row_prefix(scope.account, &scope.region) + inspection.name();
    Ok(scope.broker.catalog().try_document(&key)?)
}

pub(crate) async fn show(inspection: &Inspection<'_>) -> Result<ApiDestination, ViewError> {
    let (scope, name) = (&inspection.scope, inspection.name());
    let (broker, row) = (&scope.broker, find(inspection)?);
    let row = row.ok_or_else(|| scope.missing("API destination", name))?;
    let authorization_type = Connection::find(broker, &row.settings.connection_arn)
        .filter(|row| {
            inspection
                .call
                .is_allowed("events:DescribeConnection", &row.arn)
        })
        .map(|row| row.settings.authorization_type.to_string());
    let usage = inspection.usage(&row.arn).await?;
    Ok(ApiDestination {
        authorization_type,
        ..describe(broker, row, usage)
    })
}

fn describe(broker: &Broker, row: Destination, usage: Usage) -> ApiDestination {
    let connection = row.settings.connection_arn.split('/').nth(1);
    ApiDestination {
        is_active: row.connection(broker).is_some(),
        rate_limit: row.rate(),
        connection: connection.unwrap_or_default().to_owned(),
        method: row.settings.http_method.name().to_owned(),
        endpoint: without_query_values(&row.settings.invocation_endpoint),
        authorization_type: None,
        name: row.settings.name,
        description: row.settings.description,
        arn: row.arn,
        created_at_ms: row.created_ms,
        usage,
    }
}

/// Hides the values of a URL's query, because webhook URLs often carry a token there.
fn without_query_values(url: &str) -> String {
    let Some((base, query)) = url.split_once('?') else {
        return url.to_owned();
    };
    let parameters = query.split('&').map(|pair| match pair.split_once('=') {
        Some((name, value)) if !value.trim_matches('=').is_empty() => format!("{name}=(hidden)"),
        // Hide the whole parameter: it may be a bare token whose `=` is Base64 padding.
        _ => "(hidden)".to_owned(),
    });
    format!("{base}?{}", parameters.collect::<Vec<_>>().join("&"))
}
