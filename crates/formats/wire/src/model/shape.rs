//! How the structures and the closed sets of a model are declared.
//!
//! The macros add serde's attributes to what is otherwise an ordinary struct, so that an action's file
//! holds its members and nothing else.

/// A structure that is read: every member by the reader of its type, absent if it is not there.
#[macro_export]
macro_rules! input {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, serde::Deserialize)]
        #[serde(default, rename_all = "PascalCase")]
        pub struct $name {
            $(
                $(#[$member_doc])*
                #[serde(deserialize_with = "levada_wire::protocol::member::read")]
                pub $member: $kind,
            )*
        }

        impl $crate::protocol::json::JsonStructure for $name {}
    };
}

/// A structure that is written: what is `None` is left out.
#[macro_export]
macro_rules! output {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, serde::Serialize)]
        #[serde(rename_all = "PascalCase")]
        pub struct $name {
            $(
                $(#[$member_doc])*
                #[serde(skip_serializing_if = "levada_wire::protocol::member::Absent::is_absent")]
                pub $member: $kind,
            )*
        }

        impl $crate::protocol::member::Absent for $name {}
    };
}

/// A closed set of values: an enum, its names on the wire, and all of them in the order in which a
/// violation lists them.
#[macro_export]
macro_rules! values {
    ($(#[$doc:meta])* pub enum $name:ident {
        $($(#[$value_doc:meta])* $value:ident = $text:literal,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$value_doc])* $value,)*
        }

        impl $crate::model::Values for $name {
            const ALL: &'static [Self] = &[$(Self::$value,)*];

            fn as_str(self) -> &'static str {
                match self { $(Self::$value => $text,)* }
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
                s.serialize_str($crate::model::Values::as_str(*self))
            }
        }

        impl $crate::protocol::member::Absent for $name {}
    };
}
