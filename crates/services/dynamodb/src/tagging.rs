//! Exposes tables to the Resource Groups Tagging API.

use bytes::Bytes;
use levada_host::auth::resource::Arn;
use levada_host::tags::{TagActions, TagChange, Taggable, Tagged};
use levada_host::{Caller, Host, Pending};

use crate::actions;
use crate::codec::API;

pub(crate) struct Tagging;

impl Taggable for Tagging {
    fn resource_type(&self) -> &'static str {
        "dynamodb:table"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let rows = host
                .broker()
                .tables()
                .list(caller.account, &caller.region, after, limit)
                .into_iter();
            Ok(rows
                .map(|row| Tagged {
                    arn: caller.regional_arn("dynamodb", &format!("table/{}", row.row.name)),
                    name: row.row.name.clone(),
                    tags: actions::tags_of_table(&row),
                })
                .collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let actions = TagActions {
            resource: "ResourceArn",
            ..TagActions::DEFAULT
        };
        actions.request(&API, arn.text, change)
    }
}
