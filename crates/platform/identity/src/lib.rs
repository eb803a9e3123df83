//! Who calls, and what they may: users, groups, roles, policies and access keys.
//!
//! All of it is in the catalog, so that each node finds a key and decides by itself. [`Identity`] is the way in: a management
//! call is a function over a [`Transaction`], which is written whole or not at all; a request of a key is judged by its
//! [`Principal`], whose policies are parsed once.
//!
//! It knows no HTTP request, no signature and no wire protocol.

mod accounts;
mod attachments;
mod builtin;
mod cluster_mode;
mod documents;
mod error;
mod groups;
mod identity;
mod ids;
mod instance_profiles;
mod keys;
mod lease;
mod limits;
mod mode;
mod policies;
mod principal;
mod principals;
mod providers;
mod resolved_roles;
mod roles;
mod rows;
mod secrets;
mod service_roles;
mod service_sessions;
mod sessions;
mod tags;
mod transaction;
mod users;
mod web_tokens;

pub use attachments::Holder;
pub use error::{IdentityError, Kind as IdentityErrorKind};
pub use identity::{Identity, RootKey};
pub use keys::NewKey;
pub use mode::{AuthMode, ModeSetting};
pub use policies::{PolicyRef, PolicyScope};
pub use principal::{Actor, Principal};
pub use principals::{Bearer, HeldPolicy};
pub use providers::{WebSession, provider_arn};
pub use resolved_roles::ResolvedRole;
pub use roles::NewRole;
pub use rows::{
    AccessKey, AccountSettings, Grants, Group, InstanceProfile, PasswordPolicy, Policy,
    PolicyVersion, Provider, Role, Row, User,
};
pub use secrets::Marks;
pub use service_roles::service_role;
pub use service_sessions::{STS_CONDITION_KEYS, ServiceSession};
pub use sessions::{Session, SessionRequest, SessionToken, assume_unproved, unverified_token};
pub use transaction::{Page, Paging, Transaction, Values};
