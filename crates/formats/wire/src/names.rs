//! Words on the wire: closed sets of names, each an enum whose variants are spelt as the wire spells them, and yes or no.

/// A yes-or-no value, which AWS takes in any letter case: `True` is how Python spells one.
pub fn yes_or_no(text: &str) -> Option<bool> {
    if text.eq_ignore_ascii_case("true") {
        Some(true)
    } else if text.eq_ignore_ascii_case("false") {
        Some(false)
    } else {
        None
    }
}

/// An enum `Action` of a service's actions: as [`names!`], with `name` besides.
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

/// An enum of names: `ALL`, `from_name`, `as_str`.
#[macro_export]
macro_rules! names {
    ($(#[$doc:meta])* $names:ident { $($name:ident),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $names {
            $(#[doc = concat!("`", stringify!($name), "`")] $name,)*
        }

        impl $names {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// By its name on the wire, exact to the case.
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
