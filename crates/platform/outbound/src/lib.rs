//! Delivers messages to the endpoints of topics' subscriptions: HTTP requests, mail, text messages, pushes to phones
//! and invocations of functions. Also makes the signatures by which subscribers verify where a message is from.
//!
//! A worker takes messages out of a subscription's delivery queue, which it knows only by the trait [`Inbox`], passes
//! each to [`Couriers`], and reports the outcome to the queue. This crate must not know the engine, the cluster or the
//! gateway, and it does not decide who gets what: filters are applied and texts chosen before a message comes here.
//!
//! See `docs/internals/adr/0032-delivery.md`.

mod client;
mod courier;
mod email;
mod functions;
mod guard;
mod handover;
mod http;
mod lambda;
pub mod limits;
mod push;
mod report;
mod schedule;
mod sign;
mod sms;
mod sockets;
mod status;
mod throttle;
mod worker;

pub use self::client::{
    Answer, BadUrl, Call, CallError, Client, ClientSettings, ConnectError, Endpoint, Roots,
    TlsSettingsError, Transport, Version,
};
pub use self::courier::{Couriers, Outbound, RecordIntake};
pub use self::email::{Mail, MailSecurity, MailSettings, MailSettingsError, Mailer};
pub use self::functions::{FunctionHost, Functions, NO_FUNCTION_HERE};
pub use self::guard::{Allowed, Guard, GuardSettings, NoAddress, NotAllowed, Origin};
pub use self::http::{Post, PostKind};
pub use self::lambda::{FunctionEvent, Invocation};
pub use self::push::{Push, PushAddresses, PushCredentials, PushMessage, PushText};
pub use self::report::{Fate, Report, Verdict};
pub use self::schedule::{Behind, GiveUp, Next, Schedule, fixed_policy, schedule};
pub use self::sign::{SignatureVersion, Signer, SigningError, Unsigned};
pub use self::sms::{
    Segments, SmsBody, SmsEncoding, SmsGateway, SmsSettings, SmsSettingsError, TextMessage,
};
pub use self::sockets::{NoSocket, Permit, SocketSettings, Sockets, Standing};
pub use self::status::{LastError, Status, StatusSnapshot};
pub use self::worker::{ClaimResult, Claimed, Courier, Inbox, InboxError, WorkerSettings, run};

#[cfg(test)]
mod stand_in;
