//! What the shapes of this service share: how a request is declared, checked and read, and how an answer
//! leaves out what is absent.
//!
//! The macros add serde's attributes to what is otherwise an ordinary struct, so that an action's file
//! holds its members and their bounds and nothing else.

use serde::Serialize;

use super::{KinesisError, StreamReference, Violations};
use crate::codec::constraint::Constraints;

/// What every request can do.
pub trait Shape {
    /// The constraints of the model that it violates.
    fn violations(&self, _: &mut Violations) {}

    /// Why it is refused though it violates no constraint, as far as that needs no stream.
    fn refusal(&self) -> Result<(), KinesisError> {
        Ok(())
    }

    /// The stream that it is about, of an action that takes a name or an ARN.
    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        None
    }

    /// Everything that can be said against it without looking at the stream, in AWS's order.
    fn validate(&self) -> Result<(), KinesisError> {
        let mut violations = Violations::default();
        self.violations(&mut violations);
        violations.finish()?;
        self.stream().transpose()?;
        self.refusal()
    }
}

/// What an action answers.
pub(super) trait Answer: Serialize {
    /// Whether the action has no result, and an empty body.
    const EMPTY: bool = false;
    /// A guess at the size of the encoded body, in bytes.
    fn size_hint(&self) -> usize {
        256
    }
}

/// The answer of an action that has no result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Empty {}

impl Answer for Empty {
    const EMPTY: bool = true;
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
                /// The stream's name; this, the ARN, or both.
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

/// [`Shape`] of a [`stream_input`]: the violations of its own members, and those of the two.
macro_rules! stream_shape {
    ($name:ident, |$request:ident, $violations:ident| $own:block $(, $refusal:item)?) => {
        impl crate::codec::Shape for $name {
            fn violations(&self, $violations: &mut crate::codec::Violations) {
                let $request = self;
                $own
                $violations.text("streamName", &self.stream_name, &crate::codec::constraint::STREAM_NAME);
                $violations.text("streamARN", &self.stream_arn, &crate::codec::constraint::STREAM_ARN);
                $violations.stream_id(&self.stream_id);
            }

            $($refusal)?

            fn stream(
                &self,
            ) -> Option<Result<crate::codec::StreamReference<'_>, crate::codec::KinesisError>> {
                Some(crate::codec::StreamReference::of(
                    self.stream_name.as_deref(),
                    self.stream_arn.as_deref(),
                ))
            }
        }
    };
}

/// An [`input`](levada_wire::model::input) with the member by which most actions on queues find theirs.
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
            /// Which queue is meant.
            pub fn queue(
                &self,
            ) -> Result<crate::codec::StreamQueueArn, crate::codec::KinesisError> {
                crate::codec::queues::queue_of(self.queue_arn.as_deref())
            }
        }
    };
}

/// [`Shape`] of a [`queue_input`]: the violations of its ARN, and those of its own members.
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

            fn refusal(&self) -> Result<(), crate::codec::KinesisError> {
                self.queue().map(|_| ())
            }
        }
    };
}

pub(crate) use {queue_input, queue_shape, stream_input, stream_shape};
