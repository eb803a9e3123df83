//! The macros that generated code invokes.
//!
//! Structs are declared outside these macros, because rustc does not report dead code that another crate's macro
//! declares. Methods are `#[inline]` so that the unused ones are never compiled to machine code.

/// Implements decoding for a struct that only requests contain. Nothing here reads a field.
#[macro_export]
macro_rules! input {
    ($name:ident $fields:tt) => {
        $crate::input!(@decode $name $fields);

        impl std::fmt::Debug for $name {
            #[inline]
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(concat!(stringify!($name), " { .. }"))
            }
        }
    };
    (@decode $name:ident { $($field:ident $member:literal)* }) => {
        impl $crate::runtime::Structure for $name {
            #[inline]
            fn from_fields(_fields: &mut $crate::runtime::Fields) -> Self {
                Self { $($field: _fields.take($member),)* }
            }
        }
    };
}

/// Implements decoding, encoding and serde for a struct. `Debug` redacts the members in the caller's `SENSITIVE`.
#[macro_export]
macro_rules! structure {
    ($name:ident { $($field:ident $member:literal)* }) => {
        $crate::input!(@decode $name { $($field $member)* });
        $crate::serde_via_value!($name, |value| Ok($crate::runtime::build(value)));

        impl $crate::ToValue for $name {
            #[inline]
            fn to_value(&self) -> $crate::Value {
                $crate::runtime::structure(&[$($member),*], &[$(&self.$field),*])
            }
        }

        impl std::fmt::Debug for $name {
            #[inline]
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                $crate::runtime::debug(f, stringify!($name), $crate::ToValue::to_value(self), SENSITIVE)
            }
        }
    };
}

/// Implements serde's traits through [`Value`](crate::Value).
#[doc(hidden)]
#[macro_export]
macro_rules! serde_via_value {
    ($name:ident, |$value:ident| $read:expr) => {
        impl $crate::runtime::serde::Serialize for $name {
            fn serialize<S: $crate::runtime::serde::Serializer>(
                &self,
                out: S,
            ) -> Result<S::Ok, S::Error> {
                $crate::ToValue::to_value(self).serialize(out)
            }
        }

        impl<'de> $crate::runtime::serde::Deserialize<'de> for $name {
            fn deserialize<D: $crate::runtime::serde::Deserializer<'de>>(
                parser: D,
            ) -> Result<Self, D::Error> {
                let $value = $crate::Value::deserialize(parser)?;
                $read
            }
        }
    };
}

/// Declares an enum of strings.
#[macro_export]
macro_rules! enumeration {
    ($name:ident { $($variant:ident $text:literal)* }) => {
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            #[default]
            $($variant,)*
        }

        impl $name {
            /// Every variant.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];
            /// The names on the wire, in the order of [`Self::ALL`].
            pub const NAMES: &'static [&'static str] = &[$($text),*];

            /// The name on the wire.
            #[inline]
            pub const fn name(self) -> &'static str {
                Self::NAMES[self as usize]
            }

            /// The variant with this name on the wire.
            #[inline]
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($text => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }

        impl AsRef<str> for $name {
            #[inline]
            fn as_ref(&self) -> &str {
                self.name()
            }
        }

        impl std::fmt::Display for $name {
            #[inline]
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl $crate::FromValue for $name {
            const IS_ENUM: bool = true;

            #[inline]
            fn from_value(value: $crate::Value) -> Option<Self> {
                Self::from_name(value.as_str()?)
            }
        }

        impl $crate::ToValue for $name {
            #[inline]
            fn to_value(&self) -> $crate::Value {
                $crate::Value::String(self.name().to_owned())
            }
        }

        $crate::serde_via_value!($name, |value| {
            let message = concat!("unknown value of ", stringify!($name));
            $crate::FromValue::from_value(value).ok_or_else(|| $crate::runtime::serde::de::Error::custom(message))
        });
    };
}

/// Declares `Request` and `Response` for the caller's `Action`. `$table` lists the operations in the same order.
#[macro_export]
macro_rules! operations {
    ($table:path; $($action:ident($input:ty) -> $output:ty,)* ; $($unsupported:ident $message:literal,)*) => {
        impl Action {
            /// The action that a REST request addresses.
            #[inline]
            pub fn route(method: &$crate::runtime::Method, uri: &$crate::runtime::Uri) -> Option<Self> {
                $crate::runtime::route(&$table, method, uri).map(|index| Self::ALL[index])
            }

            /// Encodes the action's output. Unlike [`Response::encode`], it does not check the output's type.
            pub fn encode(
                self,
                output: &dyn $crate::ToValue,
                protocol: $crate::runtime::Protocol,
                request_id: &str,
            ) -> $crate::runtime::Encoded {
                $crate::runtime::encode(&$table[self as usize], output.to_value(), protocol, request_id)
            }
        }

        /// The validated input of an action.
        #[allow(private_interfaces)]
        #[derive(Debug)]
        pub enum Request {
            $($action($input),)*
        }

        impl Request {
            /// Parses and validates a request.
            pub fn decode(action: Action, source: $crate::Source<'_>) -> Result<Self, $crate::runtime::AwsError> {
                let operation = &$table[action as usize];
                // One function per action keeps this stack frame small.
                let build: fn($crate::Value) -> Self = match action {
                    $(Action::$action => |value| Self::$action($crate::runtime::build(value)),)*
                    $(Action::$unsupported => return Err((operation.style.rejected_error)($message.to_owned())),)*
                };
                $crate::runtime::decode(operation, source).map(build)
            }

            /// The requested action.
            #[inline]
            pub const fn action(&self) -> Action {
                match self {
                    $(Self::$action(_) => Action::$action,)*
                }
            }
        }

        /// The output of an action.
        #[derive(Debug)]
        pub enum Response {
            $($action($output),)*
        }

        impl Response {
            /// Encodes it in the protocol of the request.
            #[inline]
            pub fn encode(&self, protocol: $crate::runtime::Protocol, request_id: &str) -> $crate::runtime::Encoded {
                match self {
                    $(Self::$action(output) => Action::$action.encode(output, protocol, request_id),)*
                }
            }
        }
    };
}

/// Declares `ErrorKind` from each error's JSON type, Query code and HTTP status.
#[macro_export]
macro_rules! errors {
    ($($variant:ident $json_type:literal $code:literal $status:literal,)*) => {
        /// An error of the service.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ErrorKind {
            $($variant,)*
        }

        impl ErrorKind {
            /// The error with a message.
            pub fn error(self, message: impl Into<std::borrow::Cow<'static, str>>) -> $crate::runtime::AwsError {
                const ERRORS: &[(&str, &str, u16)] = &[$(($json_type, $code, $status)),*];
                let (json_type, code, status) = ERRORS[self as usize];
                let mut error = $crate::runtime::AwsError::sender(json_type, code, status, message.into());
                if status >= 500 {
                    error.fault = $crate::runtime::Fault::Receiver;
                }
                error
            }
        }
    };
}
