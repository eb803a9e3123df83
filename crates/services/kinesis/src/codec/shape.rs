//! The traits and macros that declare and validate Kinesis requests and responses.
//!
//! The macros add serde's attributes to what is otherwise an ordinary struct, so that an action's file
//! holds its members and their bounds and nothing else.

use serde::Serialize;

use super::{KinesisError, StreamReference, Violations};
use crate::codec::constraint::Constraints;

/// The validation that every request implements.
pub trait Shape {
    /// Records the violated constraints of the model.
    fn violations(&self, _: &mut Violations) {}

    /// Runs the checks beyond the model's constraints that do not depend on the stream.
    fn check_arguments(&self) -> Result<(), KinesisError> {
        Ok(())
    }

    /// The stream that the request addresses, for actions that take a name or an ARN.
    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        None
    }

    /// Runs all checks that do not depend on the stream, in AWS's order.
    fn validate(&self) -> Result<(), KinesisError> {
        let mut violations = Violations::default();
        self.violations(&mut violations);
        violations.finish()?;
        self.stream().transpose()?;
        self.check_arguments()
    }
}

/// The response of an action.
pub(super) trait ResponseShape: Serialize {
    /// Whether the action has no result, and an empty body.
    const EMPTY: bool = false;
    /// The estimated size of the encoded body, in bytes.
    fn size_hint(&self) -> usize {
        256
    }
}

/// The response of an action without output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Empty {}

impl ResponseShape for Empty {
    const EMPTY: bool = true;
}

/// Implements [`Shape`] for generated requests. The block holds the methods that go beyond the model's constraints.
macro_rules! impl_shape {
    ($name:ident { $($methods:tt)* }) => {
        impl crate::codec::Shape for crate::codec::$name {
            fn violations(&self, violations: &mut crate::codec::Violations) {
                self.check_constraints(violations);
            }

            $($methods)*
        }
    };
    ($first:ident, $($rest:ident),+ { $($methods:tt)* }) => {
        impl_shape!($first { $($methods)* });
        impl_shape!($($rest),+ { $($methods)* });
    };
}

/// Defines [`Shape::stream`] for a request that has `StreamName` and `StreamARN`.
macro_rules! stream_by_name_or_arn {
    () => {
        fn stream(
            &self,
        ) -> Option<Result<crate::codec::StreamReference<'_>, crate::codec::KinesisError>> {
            let (name, arn) = (self.stream_name.as_deref(), self.stream_arn.as_deref());
            Some(crate::codec::StreamReference::new(name, arn))
        }
    };
}

/// Defines [`Shape::stream`] for a request that has only `StreamARN`.
macro_rules! stream_by_arn {
    () => {
        fn stream(
            &self,
        ) -> Option<Result<crate::codec::StreamReference<'_>, crate::codec::KinesisError>> {
            Some(crate::codec::StreamReference::new(
                None,
                self.stream_arn.as_deref(),
            ))
        }
    };
}

/// An [`input`](levada_wire::model::input) with the two members by which most actions find their stream.
macro_rules! stream_input {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    }) => {
        levada_wire::model::input! {
            $(#[$doc])*
            pub struct $name {
                $($(#[$member_doc])* pub $member: $kind,)*
                /// The stream's name. Either this or the ARN is required.
                pub stream_name: Option<String>,
                /// The stream's ARN.
                #[serde(rename = "StreamARN")]
                pub stream_arn: Option<String>,
                /// Reserved by AWS; ignored.
                pub stream_id: Option<String>,
            }
        }
    };
}

/// Implements [`Shape`] for a [`stream_input`], checking its own members and the stream's name and ARN.
macro_rules! stream_shape {
    ($name:ident, |$request:ident, $violations:ident| $own:block $(, $check:item)?) => {
        impl crate::codec::Shape for $name {
            fn violations(&self, $violations: &mut crate::codec::Violations) {
                let $request = self;
                $own
                $violations.text("streamName", &self.stream_name, &crate::codec::constraint::STREAM_NAME);
                $violations.text("streamARN", &self.stream_arn, &crate::codec::constraint::STREAM_ARN);
                $violations.stream_id(&self.stream_id);
            }

            $($check)?

            crate::codec::shape::stream_by_name_or_arn!();
        }
    };
}

/// An [`input`](levada_wire::model::input) with the `QueueARN` member.
macro_rules! queue_input {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    }) => {
        levada_wire::model::input! {
            $(#[$doc])*
            pub struct $name {
                /// The queue's ARN.
                #[serde(rename = "QueueARN")]
                pub queue_arn: Option<String>,
                $($(#[$member_doc])* pub $member: $kind,)*
            }
        }

        impl $name {
            /// Parses the queue's ARN.
            pub fn queue(
                &self,
            ) -> Result<crate::codec::StreamQueueArn, crate::codec::KinesisError> {
                crate::codec::queues::parse_queue_arn(self.queue_arn.as_deref())
            }
        }
    };
}

/// Implements [`Shape`] for a [`queue_input`], checking its ARN and its own members.
macro_rules! queue_shape {
    ($name:ident, |$request:ident, $violations:ident| $own:block) => {
        impl crate::codec::Shape for $name {
            fn violations(&self, violations: &mut crate::codec::Violations) {
                let $request = self;
                violations.unquoted(|$violations| {
                    let arn = crate::codec::constraint::QUEUE_ARN.required();
                    $violations.text("queueARN", &self.queue_arn, &arn);
                    $own
                });
            }

            fn check_arguments(&self) -> Result<(), crate::codec::KinesisError> {
                self.queue().map(|_| ())
            }
        }
    };
}

pub(crate) use {
    impl_shape, queue_input, queue_shape, stream_by_arn, stream_by_name_or_arn, stream_input,
    stream_shape,
};
