//! Exposes streams to the Resource Groups Tagging API.

use bytes::Bytes;
use levada_host::auth::resource::Arn;
use levada_host::tags::{TagActions, TagChange, Taggable, Tagged};
use levada_host::{Caller, Host, Pending};

use crate::codec::API;

pub(crate) struct Tagging;

impl Taggable for Tagging {
    fn resource_type(&self) -> &'static str {
        "kinesis:stream"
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
                .streams()
                .list(caller.account, &caller.region, after, limit)
                .into_iter();
            Ok(rows
                .map(|row| Tagged {
                    arn: caller.regional_arn("kinesis", &format!("stream/{}", row.row.name)),
                    name: row.row.name,
                    tags: row.row.tags,
                })
                .collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let actions = TagActions {
            pair: None,
            ..TagActions::DEFAULT
        };
        actions.request(&API, arn.text, change)
    }
}
