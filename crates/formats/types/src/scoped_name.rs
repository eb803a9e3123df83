//! Resource names that are scoped to an account and a region.

/// Declares a type for the account, region and name of one kind of resource. Each kind has its own type, so that the
/// compiler rejects a lookup of the wrong kind.
///
/// ```
/// levada_types::scoped_name!(
///     /// Identifies a parcel.
///     ParcelName
/// );
/// let parcel = ParcelName::read("000000000000/us-east-1/a/b").unwrap();
/// assert_eq!(parcel.name, "a/b");
/// assert_eq!(parcel.to_string(), "000000000000/us-east-1/a/b");
/// ```
#[macro_export]
macro_rules! scoped_name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name {
            /// The owning account.
            pub account: $crate::AccountId,
            /// The resource's region.
            pub region: $crate::Region,
            /// The resource's name.
            pub name: String,
        }

        impl $name {
            /// Parses `account/region/name`, the form that is used as a row key.
            pub fn read(text: &str) -> Option<Self> {
                let mut parts = text.splitn(3, '/');
                Some(Self {
                    account: parts.next()?.parse().ok()?,
                    region: parts.next()?.parse().ok()?,
                    name: parts.next()?.to_owned(),
                })
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}/{}/{}", self.account, self.region, self.name)
            }
        }
    };
}
