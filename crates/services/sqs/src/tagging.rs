//! Exposes queues to the Resource Groups Tagging API.

use bytes::Bytes;
use levada_host::auth::resource::Arn;
use levada_host::tags::{TagActions, TagChange, Taggable, Tagged};
use levada_host::{Caller, Host, Pending};

use crate::codec::API;

pub(crate) struct Tagging;

impl Taggable for Tagging {
    fn resource_type(&self) -> &'static str {
        "sqs:queue"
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
                .queues()
                .list(caller.account, &caller.region, "", after, limit)
                .into_iter();
            Ok(rows
                .map(|row| Tagged {
                    name: row.name.to_string(),
                    arn: row.arn.to_string(),
                    tags: row.tags.clone(),
                })
                .collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let actions = TagActions {
            add: "TagQueue",
            remove: "UntagQueue",
            resource: "QueueUrl",
            pair: None,
        };
        actions.request(&API, &format!("/{}/{}", arn.account, arn.resource), change)
    }
}
