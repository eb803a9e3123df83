//! The limits of templates and stacks.

/// Bytes of a template in a bucket or file. Source: "CloudFormation quotas".
pub const TEMPLATE_BYTES_MAX: usize = 1024 * 1024;
/// Resources in a template. Source: "CloudFormation quotas".
pub(crate) const RESOURCES_MAX: usize = 500;
/// Parameters, mappings or outputs in a template. Source: "CloudFormation quotas".
pub(crate) const SECTION_ENTRIES_MAX: usize = 200;
/// Characters of a logical ID or export name. Source: "CloudFormation quotas".
pub(crate) const NAME_LEN_MAX: usize = 255;
/// Characters of a stack name. Source: "CloudFormation quotas".
pub(crate) const STACK_NAME_LEN_MAX: usize = 128;
/// Bytes of a parameter value. Source: "CloudFormation quotas".
pub(crate) const PARAMETER_BYTES_MAX: usize = 4_096;
/// Bytes of a template's description. Source: "CloudFormation quotas".
pub(crate) const DESCRIPTION_BYTES_MAX: usize = 1_024;
/// Bytes of a custom resource's response. Source: "CloudFormation quotas".
pub(crate) const RESPONSE_BYTES_MAX: usize = 4_096;
/// Stacks of an account, across all regions. AWS applies the same limit per region.
pub(crate) const STACKS_MAX: usize = 2_000;
/// Nesting depth of a template, which limits recursion.
pub(crate) const DEPTH_MAX: usize = 64;
/// Estimated bytes of memory for expanding the YAML aliases or intrinsic functions of a template.
pub(crate) const EXPANSION_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Bytes of a change set's list of changes, which is stored in one transaction with its templates.
pub(crate) const CHANGE_SET_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Bytes of a resource's resolved properties and metadata. Its row holds the old and new values during an update.
pub(crate) const PROPERTIES_BYTES_MAX: usize = 160 * 1024;
/// Bytes of a stack's parameters, imports and tags together, and of its outputs. One row holds them all.
pub(crate) const SETTINGS_BYTES_MAX: usize = 64 * 1024;
/// Change sets of a stack. A new one replaces the oldest that cannot be executed.
pub(crate) const CHANGE_SETS_MAX: usize = 25;
/// Events retained for a stack.
pub(crate) const EVENTS_MAX: u64 = 5_000;
/// Deleted stacks retained for an account.
pub(crate) const DELETED_STACKS_MAX: usize = 100;
/// Estimated bytes of an account's templates, resources and events. All accounts share one table of 512 MiB.
pub(crate) const ACCOUNT_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Concurrent requests with a template per node. Further requests wait.
pub(crate) const TEMPLATE_REQUESTS_MAX: usize = 4;
/// Nested stacks that one operation can create, on all levels together. It bounds the work of a recursive template.
pub(crate) const NESTED_STACKS_MAX: usize = 200;
/// Levels of nested stacks below a root stack. Each level has its own share of running operations.
pub(crate) const STACK_DEPTH_MAX: u32 = 5;
