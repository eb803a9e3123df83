//! Where something of a user is.

/// Makes a type for the places of one kind of thing. Each kind has its own, so that a function is not looked for among video streams.
///
/// ```
/// levada_types::place!(
///     /// Where a parcel is.
///     Place
/// );
/// let place = Place::read("000000000000/us-east-1/a/b").unwrap();
/// assert_eq!(place.name, "a/b");
/// assert_eq!(place.to_string(), "000000000000/us-east-1/a/b");
/// ```
#[macro_export]
macro_rules! place {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name {
            /// Whose it is.
            pub account: $crate::AccountId,
            /// The region that it was made in.
            pub region: $crate::Region,
            /// Its name.
            pub name: String,
        }

        impl $name {
            /// From its text, which is what rows are found by.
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
