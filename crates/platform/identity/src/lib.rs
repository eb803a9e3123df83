//! IAM identities and their permissions: users, groups, roles, policies and access keys.
//!
//! All of them are stored in the catalog, so each node resolves keys and authorizes requests locally. [`Identity`] is
//! the entry point. An IAM operation is a function over a [`Transaction`], which commits atomically. A request is
//! authorized through its key's [`Principal`], whose policies are parsed once.
//!
//! This crate does not handle HTTP requests, signature verification or wire protocols.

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
mod root_keys;
mod rows;
mod secrets;
mod service_roles;
mod service_sessions;
mod session_claims;
mod sessions;
mod tags;
mod transaction;
mod users;
mod web_identity;
mod web_tokens;

pub use attachments::Holder;
pub use error::{IdentityError, Kind as IdentityErrorKind};
pub use identity::{Identity, RootKey};
pub use keys::NewKey;
pub use mode::{AuthMode, ModeConflict, ModeSetting};
pub use policies::{PolicyRef, PolicyScope};
pub use principal::{Actor, Principal};
pub use principals::{HeldPolicy, PrincipalPolicies};
pub use providers::provider_arn;
pub use resolved_roles::ResolvedRole;
pub use roles::NewRole;
pub use rows::{
    AccessKey, AccountSettings, Grants, Group, InstanceProfile, PasswordPolicy, Policy,
    PolicyVersion, Provider, Role, Row, User,
};
pub use secrets::MacKeys;
pub use service_roles::service_role;
pub use service_sessions::{STS_CONDITION_KEYS, ServiceSession};
pub use sessions::{
    Session, SessionRequest, SessionToken, assume_role_unauthenticated, unverified_token,
};
pub use transaction::{Page, Paging, Transaction, Values};
pub use web_identity::{WebIdentity, WebToken, WebUser, account_of_role, is_key_set};
