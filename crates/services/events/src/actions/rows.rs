//! Authorizes and performs the operations that connections and API destinations share.

use levada_host::{Failure, random};
use levada_policy::iam::RESOURCE_ALIAS;
use levada_wire::AwsError;

use super::call::{Call, Edit};
use crate::api_destinations::model::{Row, Settings};
use crate::limits::CONNECTIONS_MAX;
use crate::model::{SERVICE, row_prefix};
use crate::shapes::ErrorKind;

fn row_name(call: Call<'_>, name: &str) -> String {
    row_prefix(call.caller.account, &call.caller.region) + name
}

/// Authorizes the action, and returns the resource's ARN without its UUID. A policy can name the resource with or
/// without it.
pub(super) fn authorize<T: Settings>(call: Call<'_>, name: &str) -> Result<String, AwsError> {
    let arn = call
        .caller
        .regional_arn(SERVICE, &format!("{}/{name}", T::TYPE));
    let row = call
        .broker()
        .catalog()
        .document::<Row<T>>(&row_name(call, name));
    let alias = row.as_ref().map(|row| (RESOURCE_ALIAS, row.arn.as_str()));
    call.authorize(&arn, None, alias.as_slice()).map(|()| arn)
}

pub(super) fn not_found<T: Settings>(name: &str) -> AwsError {
    ErrorKind::ResourceNotFound.error(format!(
        "Failed to describe the {}(s). {} '{name}' does not exist.",
        T::TYPE,
        T::SUBJECT
    ))
}

pub(super) fn read<T: Settings>(call: Call<'_>, name: &str) -> Result<Row<T>, Failure> {
    authorize::<T>(call, name)?;
    Ok(call
        .broker()
        .catalog()
        .try_document(&row_name(call, name))?
        .ok_or_else(|| not_found::<T>(name))?)
}

pub(super) fn list<T: Settings>(
    call: Call<'_>,
    (prefix, after, limit): (Option<&str>, Option<&str>, Option<u32>),
    is_selected: impl Fn(&Row<T>) -> bool,
) -> Result<(Vec<Row<T>>, Option<String>), AwsError> {
    call.authorize_account()?;
    let after = after.map(|name| row_name(call, name));
    let kind = <Row<T> as levada_broker::Document>::KIND;
    let stored = call.broker().catalog().scan_values(
        kind,
        &row_name(call, prefix.unwrap_or_default()),
        after,
    );
    let rows = stored
        .filter_map(|(name, row)| levada_broker::decode_row::<Row<T>>(kind, &name, &row).ok());
    let limit = limit.unwrap_or(super::call::PAGE_ITEMS_DEFAULT) as usize;
    Ok(levada_host::pagination::take(
        rows.filter(is_selected),
        limit,
        |row| row.settings.name().clone(),
    ))
}

pub(super) async fn create<T: Settings>(
    call: Call<'_>,
    mut settings: T,
    validate: Edit<'_, T>,
) -> Result<Row<T>, Failure> {
    let (name, now_ms) = (settings.name().clone(), call.host.now_ms());
    let arn = format!("{}/{}", authorize::<T>(call, &name)?, random::uuid().text());
    validate(&mut settings)?;
    let new = Row {
        arn,
        settings,
        created_ms: now_ms,
        modified_ms: now_ms,
    };
    call.update_row(
        row_name(call, &name),
        &|row| match row.replace(new.clone()) {
            Some(_) => Err(ErrorKind::ResourceAlreadyExists
                .error(format!("{} '{name}' already exists.", T::SUBJECT))),
            None => call.check_count(T::KIND, &row_name(call, ""), CONNECTIONS_MAX),
        },
    )
    .await?;
    Ok(new)
}

pub(super) async fn update<T: Settings>(
    call: Call<'_>,
    name: &str,
    edit: Edit<'_, T>,
) -> Result<Row<T>, Failure> {
    authorize::<T>(call, name)?;
    call.update_row::<Row<T>>(row_name(call, name), &|row| {
        let row = row.as_mut().ok_or_else(|| not_found::<T>(name))?;
        // The time must increase with each update, because it is part of the OAuth token cache's key.
        row.modified_ms = call.host.now_ms().max(row.modified_ms + 1);
        edit(&mut row.settings)
    })
    .await?;
    read(call, name)
}

pub(super) async fn delete<T: Settings>(call: Call<'_>, name: &str) -> Result<Row<T>, Failure> {
    let row = read(call, name)?;
    call.delete::<Row<T>>(row_name(call, name))
        .await
        .map(|()| row)
}
