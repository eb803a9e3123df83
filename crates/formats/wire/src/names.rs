//! Enums whose variants are spelled as on the wire, and parsing of boolean attribute values.

/// Parses `true` or `false` in any letter case, as AWS does. Python clients send `True`.
pub fn parse_bool(text: &str) -> Option<bool> {
    if text.eq_ignore_ascii_case("true") {
        Some(true)
    } else if text.eq_ignore_ascii_case("false") {
        Some(false)
    } else {
        None
    }
}

/// Declares a service's `Action` enum. Like [`names!`], and adds `name`.
#[macro_export]
macro_rules! action_names {
    ($($name:ident),* $(,)?) => {
        $crate::names! {
            /// An action's name.
            Action { $($name),* }
        }

        impl Action {
            /// The names, in the order of [`Self::ALL`].
            pub const NAMES: &[&str] = &[$(stringify!($name),)*];

            /// The name on the wire.
            pub const fn name(self) -> &'static str {
                self.as_str()
            }
        }
    };
}

/// Declares an enum with `ALL`, `from_name` and `as_str`.
#[macro_export]
macro_rules! names {
    ($(#[$doc:meta])* $names:ident { $($name:ident),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $names {
            $(#[doc = concat!("`", stringify!($name), "`")] $name,)*
        }

        impl $names {
            /// All variants.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The variant with this name on the wire. The comparison is case-sensitive.
            pub fn from_name(name: &str) -> Option<Self> {
                match name { $(stringify!($name) => Some(Self::$name),)* _ => None }
            }

            /// The name on the wire.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }
        }
    };
}
