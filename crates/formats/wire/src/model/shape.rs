//! Macros that declare the structures and enums of a model.
//!
//! The macros add serde's attributes to what is otherwise an ordinary struct, so that an action's file
//! holds its members and nothing else.

/// Declares an input structure. Each member is deserialized by the reader for its type, and is `None` if absent.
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

/// Declares an output structure. Members that are `None` are omitted.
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

/// Declares an enum with its names on the wire. Violations list the values in declaration order.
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
