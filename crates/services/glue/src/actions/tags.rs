//! The tags of databases and tables.

use levada_host::auth::caller::NamedTag;
use levada_host::tags::{self, Tags};
use levada_identity::Transaction;
use levada_wire::AwsError;

use crate::model::{DatabaseRow, TableRow};
use crate::shapes::{self, ErrorKind, Request};

/// The tags that a request sets or removes, for policy conditions.
pub(super) fn tags_in_request(request: &Request) -> Vec<NamedTag> {
    match request {
        Request::CreateDatabase(input) => tags::added(input.tags.iter().flatten()),
        Request::TagResource(input) => tags::added(&input.tags_to_add),
        Request::UntagResource(input) => tags::removed(&input.tags_to_remove),
        _ => Vec::new(),
    }
}

/// The resource part of an ARN. It is resolved and authorized in the caller's account and region.
pub(super) fn resource(arn: &str) -> String {
    arn.splitn(6, ':').last().unwrap_or_default().to_lowercase()
}

enum Tagged {
    Database(Box<DatabaseRow>),
    Table(Box<TableRow>),
}

impl Tagged {
    fn find(tx: &Transaction<'_>, region: &str, arn: &str) -> Result<Self, AwsError> {
        Ok(match resource(arn).split('/').collect::<Vec<_>>()[..] {
            ["database", name] => Self::Database(DatabaseRow::find(tx, region, name)?.into()),
            ["table", database, name] => {
                Self::Table(TableRow::find(tx, region, database, name)?.into())
            }
            _ => return Err(ErrorKind::EntityNotFound.error(format!("{arn} not found."))),
        })
    }

    fn tags(&mut self) -> &mut Tags {
        match self {
            Self::Database(row) => &mut row.tags,
            Self::Table(row) => &mut row.tags,
        }
    }

    fn store(self, tx: &mut Transaction<'_>) {
        match self {
            Self::Database(row) => tx.put(&row.key, &*row),
            Self::Table(row) => tx.put(&row.key, &*row),
        }
    }
}

pub(super) fn list(
    tx: &Transaction<'_>,
    region: &str,
    input: &shapes::GetTagsRequest,
) -> Result<shapes::GetTagsResponse, AwsError> {
    let mut row = Tagged::find(tx, region, &input.resource_arn)?;
    let tags = Some(row.tags().clone());
    Ok(shapes::GetTagsResponse { tags })
}

pub(super) fn add(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::TagResourceRequest,
) -> Result<shapes::TagResourceResponse, AwsError> {
    let mut row = Tagged::find(tx, region, &input.resource_arn)?;
    row.tags().extend(input.tags_to_add.clone());
    row.store(tx);
    Ok(Default::default())
}

pub(super) fn remove(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::UntagResourceRequest,
) -> Result<shapes::UntagResourceResponse, AwsError> {
    let mut row = Tagged::find(tx, region, &input.resource_arn)?;
    row.tags()
        .retain(|key, _| !input.tags_to_remove.contains(key));
    row.store(tx);
    Ok(Default::default())
}
