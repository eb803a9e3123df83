//! Access to the catalog that does not depend on the kind of resource: values, change notifications and the metadata quota.

mod change_feed;
mod json_values;
mod metadata_quota;
mod values;

pub use change_feed::{CatalogChangeFeed, CatalogChanges};
pub use json_values::{Document, DocumentError, decode_row};
pub use metadata_quota::MetadataStatus;
pub use values::MembershipView;
