//! `api-destinations/list` and `api-destinations/show`, which require the permissions of `ListApiDestinations` and
//! `DescribeApiDestination`. No response contains a credential.

use levada_admin_model::endpoints::{ApiDestination, ApiDestinationList};
use levada_admin_model::routes::Usage;
use levada_broker::{Broker, Document as _};
use levada_host::admin::ViewError;
use levada_host::admin::inspection::Inspection;
use levada_host::auth::access::AccessRequest;
use levada_policy::iam::RESOURCE_ALIAS;

use super::model::{Connection, Destination, without_uuid};
use crate::limits::CONNECTIONS_MAX;
use crate::model::row_prefix;

pub(crate) async fn list(inspection: &Inspection<'_>) -> Result<ApiDestinationList, ViewError> {
    inspection.authorize(None, inspection.access("events:ListApiDestinations", "*"))?;
    let scope = &inspection.scope;
    let (broker, prefix) = (&scope.broker, row_prefix(scope.account, &scope.region));
    let after = inspection.after().map(|name| format!("{prefix}{name}"));
    // Only the rows of this page are decoded. Concurrent requests can create a few more than the quota.
    let rows = broker
        .values(
            Destination::KIND,
            &prefix,
            after.as_deref(),
            2 * CONNECTIONS_MAX,
        )
        .into_iter()
        .filter(|(name, _)| inspection.matches(name.strip_prefix(&prefix).unwrap_or(name)))
        .filter_map(|(name, _)| broker.document::<Destination>(&name));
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

pub(crate) async fn show(inspection: &Inspection<'_>) -> Result<ApiDestination, ViewError> {
    let (scope, name) = (&inspection.scope, inspection.name());
    let (broker, account, region) = (&scope.broker, scope.account, &scope.region);
    let row: Option<Destination> = broker.try_document(&(row_prefix(account, region) + name))?;
    let arn = row.as_ref().map_or_else(
        || {
            let partition = region.partition();
            format!("arn:{partition}:events:{region}:{account}:api-destination/{name}")
        },
        |row| row.arn.clone(),
    );
    authorize(inspection, "events:DescribeApiDestination", &arn)?;
    let row = row.ok_or_else(|| scope.missing("API destination", name))?;
    let authorization_type = Connection::find(broker, &row.settings.connection_arn)
        .filter(|row| authorize(inspection, "events:DescribeConnection", &row.arn).is_ok())
        .map(|row| row.settings.authorization_type.to_string());
    let usage = inspection.usage(&arn).await?;
    Ok(ApiDestination {
        authorization_type,
        ..describe(broker, row, usage)
    })
}

/// Authorizes an action on a resource, which a policy can name with or without its UUID.
fn authorize(inspection: &Inspection<'_>, action: &str, arn: &str) -> Result<(), ViewError> {
    let request = AccessRequest {
        keys: &[(RESOURCE_ALIAS, arn)],
        ..inspection.access(action, without_uuid(arn))
    };
    inspection.authorize(None, request)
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
