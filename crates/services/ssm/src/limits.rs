//! The limits that clients can reach. Unless noted, the source is "AWS Systems Manager service quotas".

/// Parameters in an account and region. AWS allows 10,000, but here every node holds them in memory.
pub(crate) const PARAMETERS_MAX: usize = 1_000;
/// Retained versions of a parameter. AWS retains 100.
pub(crate) const VERSIONS_MAX: usize = 10;
/// The size of a value in the standard tier.
pub(crate) const STANDARD_VALUE_BYTES_MAX: usize = 4_096;
/// The size of a value in the advanced tier.
pub(crate) const ADVANCED_VALUE_BYTES_MAX: usize = 8_192;
/// Levels in a parameter's name.
pub(crate) const NAME_LEVELS_MAX: usize = 15;
