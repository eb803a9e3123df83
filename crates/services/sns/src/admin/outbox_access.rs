//! Restricts the outbox to the entries, and the links in them, that a caller may use.
//!
//! A link that confirms or ends a subscription needs no credentials, so reading it amounts to making that change.

use std::collections::BTreeMap;

use levada_admin_model::outbox::Entry;
use levada_host::admin::{AdminCall, ViewError};

/// The `levada:` action that reveals links without the corresponding SNS permission.
const LINKS_PERMISSION: &str = "outbox/links";
const HIDDEN: &str = "(hidden)";
/// A preview is cut where this many characters of a secret occur, because it can end in the middle of one.
const SECRET_PREFIX_CHARS: usize = 8;

/// Caches the decisions of one call, whose entries usually share a few topics.
pub(super) struct Reader<'a> {
    call: AdminCall<'a>,
    /// The reason for the denial, by ARN.
    denials: BTreeMap<String, Option<String>>,
    /// Whether an action is allowed on a topic.
    links: BTreeMap<(&'static str, String), bool>,
}

impl<'a> Reader<'a> {
    pub(super) const fn new(call: AdminCall<'a>) -> Self {
        Self {
            call,
            denials: BTreeMap::new(),
            links: BTreeMap::new(),
        }
    }

    /// Authorizes the operation on the entry's topic or, if it has none, on its platform endpoint.
    pub(super) async fn authorize(&mut self, entry: &Entry) -> Result<(), ViewError> {
        let topic = entry.topic_arn.as_ref().filter(|arn| !arn.is_empty());
        let Some(arn) = topic.or(Some(&entry.to).filter(|to| to.starts_with("arn:"))) else {
            return Ok(());
        };
        if !self.denials.contains_key(arn) {
            let denial = match self.call.authorize_resource(arn).await {
                Err(ViewError::Forbidden(why)) => Some(why),
                result => result.map(|()| None)?,
            };
            self.denials.insert(arn.clone(), denial);
        }
        let denial = self.denials.get(arn).cloned().flatten();
        denial.map_or(Ok(()), |why| Err(ViewError::Forbidden(why)))
    }

    /// Removes each link whose change the caller may not make, and hides its secret in the text.
    pub(super) async fn hide_links(&mut self, entry: &mut Entry, text: &mut String) {
        let topic = entry.topic_arn.clone().unwrap_or_default();
        for (action, link) in [
            ("sns:ConfirmSubscription", &mut entry.confirm_url),
            ("sns:Unsubscribe", &mut entry.unsubscribe_url),
        ] {
            if link.is_none() || self.is_allowed(action, &topic).await {
                continue;
            }
            // A link ends with its token, or with the random part of its subscription's ARN.
            let url = link.take().unwrap_or_default();
            let secret = url.rsplit(['=', ':']).next().unwrap_or(&url);
            *text = text.replace(secret, HIDDEN);
            let prefix = secret.get(..SECRET_PREFIX_CHARS).unwrap_or(secret);
            if let Some(start) = entry.preview.find(prefix) {
                entry.preview.replace_range(start.., HIDDEN);
            }
        }
    }

    async fn is_allowed(&mut self, action: &'static str, topic: &str) -> bool {
        let key = (action, topic.to_owned());
        if let Some(is_allowed) = self.links.get(&key) {
            return *is_allowed;
        }
        let is_allowed = self.call.has_either(LINKS_PERMISSION, action, topic).await;
        self.links.insert(key, is_allowed);
        is_allowed
    }
}
