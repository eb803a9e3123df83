//! Exposes topics to the Resource Groups Tagging API.

use bytes::Bytes;
use levada_host::auth::resource::Arn;
use levada_host::tags::{TagChange, Taggable, Tagged};
use levada_host::{Caller, Host, Pending};

pub(crate) struct Tagging;

impl Taggable for Tagging {
    fn resource_type(&self) -> &'static str {
        "sns:topic"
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
                .topics()
                .list(caller.account, &caller.region, after, limit)
                .into_iter();
            Ok(rows
                .map(|row| Tagged {
                    arn: row.arn(),
                    name: row.row.name,
                    tags: row.row.tags,
                })
                .collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("Version", "2010-03-31");
        form.append_pair("ResourceArn", arn.text);
        match change {
            TagChange::Add(tags) => {
                form.append_pair("Action", "TagResource");
                for ((key, value), n) in tags.iter().zip(1..) {
                    form.append_pair(&format!("Tags.member.{n}.Key"), key);
                    form.append_pair(&format!("Tags.member.{n}.Value"), value);
                }
            }
            TagChange::Remove(keys) => {
                form.append_pair("Action", "UntagResource");
                for (key, n) in keys.iter().zip(1..) {
                    form.append_pair(&format!("TagKeys.member.{n}"), key);
                }
            }
        }
        http::Request::post("/").body(form.finish().into()).ok()
    }
}
