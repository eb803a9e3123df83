//! Lists stacks in the Resource Groups Tagging API. Only a stack update can change their tags.

use bytes::Bytes;
use levada_host::auth::resource::Arn;
use levada_host::tags::{TagChange, Taggable, Tagged};
use levada_host::{Caller, Host, Pending};

use crate::store::table::Store;

pub(crate) struct Tagging;

impl Taggable for Tagging {
    fn resource_type(&self) -> &'static str {
        "cloudformation:stack"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let (mut tagged, mut after) = (Vec::new(), after.map(str::to_owned));
            while tagged.len() < limit {
                let (stacks, next) = Store::new(host)
                    .list(caller, after.as_deref(), false)
                    .await?;
                tagged.extend(stacks.into_iter().map(|stack| Tagged {
                    arn: stack.id.arn(),
                    name: stack.id.name,
                    tags: stack.deployment.tags,
                }));
                let Some(next) = next else { break };
                after = Some(next);
            }
            tagged.truncate(limit);
            Ok(tagged)
        })
    }

    fn request(&self, _: &Arn<'_>, _: &TagChange) -> Option<http::Request<Bytes>> {
        None
    }
}
