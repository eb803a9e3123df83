//! The confirmation that a page shows after a form. The URL contains only a key, so a link cannot inject text.

#[derive(Clone, Copy)]
pub(crate) struct Notice {
    pub(crate) key: &'static str,
    pub(crate) text: &'static str,
}

impl Notice {
    pub(crate) const CREATED: Self = Self::new("created", "Created successfully.");
    pub(crate) const SAVED: Self = Self::new("saved", "Your changes were saved.");
    pub(crate) const DELETED: Self = Self::new("deleted", "Deleted successfully.");
    pub(crate) const DELETING: Self = Self::new("deleting", "Deletion has started.");
    pub(crate) const PURGED: Self = Self::new("purged", "The queue was purged.");
    pub(crate) const RELEASED: Self =
        Self::new("released", "The message is available to consumers.");
    pub(crate) const SUBSCRIBED: Self = Self::new("subscribed", "The subscription was created.");
    pub(crate) const CONFIRMED: Self = Self::new("confirmed", "The subscription was confirmed.");

    const fn new(key: &'static str, text: &'static str) -> Self {
        Self { key, text }
    }

    pub(crate) fn find(key: &str) -> Option<Self> {
        let all = [
            Self::CREATED,
            Self::SAVED,
            Self::DELETED,
            Self::DELETING,
            Self::PURGED,
            Self::RELEASED,
            Self::SUBSCRIBED,
            Self::CONFIRMED,
        ];
        all.into_iter().find(|notice| notice.key == key)
    }
}
