//! The protocols by which notifications leave the cluster: HTTP, email, SMS and mobile push.

mod email;
mod function_event;
mod http;
mod push;
mod senders;
mod sms;

pub(crate) use self::email::Mail;
pub use self::email::{MailSecurity, MailSettings, MailSettingsError, Mailer};
pub(crate) use self::function_event::FunctionEvent;
pub(crate) use self::http::{Post, PostKind};
pub use self::push::{Push, PushAddresses};
pub(crate) use self::push::{PushCredentials, PushMessage, PushText};
pub(crate) use self::senders::Outbound;
pub use self::senders::Senders;
pub use self::sms::{
    Segments, SmsBody, SmsEncoding, SmsGateway, SmsSettings, SmsSettingsError, TextMessage,
};
