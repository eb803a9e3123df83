//! A queue in which a service stores records until they are delivered. The first record creates it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, Queue, QuotaMode, RouteError};
use levada_engine::proto::{CreateQueue, NewMessage};
use levada_types::limits::MESSAGE_RETENTION_SECS_MAX;
use levada_types::{AccountId, QueueName, Region, boxed};

use crate::commit::Settled;

/// The definition of an internal queue.
pub struct InternalQueue<'a> {
    /// Its account, internal region and name.
    pub key: (AccountId, Region, QueueName),
    /// An additional attribute and its value.
    pub attribute: Option<(&'a str, &'a str)>,
}

impl InternalQueue<'_> {
    /// The longest retention, so that records outlast their maximum age while their failure destination is unavailable.
    pub fn attributes() -> BTreeMap<String, String> {
        BTreeMap::from([(
            "MessageRetentionPeriod".to_owned(),
            MESSAGE_RETENTION_SECS_MAX.to_string(),
        )])
    }

    /// Stores a record durably.
    ///
    /// # Errors
    /// The catalog or the queue is unavailable.
    #[boxed]
    pub async fn send(
        &self,
        broker: &Broker,
        payload: Vec<u8>,
        delay: Option<Duration>,
    ) -> Result<Settled, RouteError> {
        let message = NewMessage {
            message_id: rand::random::<[u8; 16]>().to_vec().into(),
            payload: payload.into(),
            delay_ms: delay.map(|delay| delay.as_millis() as u64),
            ..NewMessage::default()
        };
        broker
            .queues()
            .send(&self.open(broker).await?, vec![message])
            .await?;
        Ok(Settled::confirmed())
    }

    async fn open(&self, broker: &Broker) -> Result<Arc<Queue>, RouteError> {
        let (account, region, name) = &self.key;
        if let Some(queue) = broker.queues().find(*account, region, name).await? {
            return Ok(queue);
        }
        let mut attributes = Self::attributes();
        attributes.extend(
            self.attribute
                .map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
        let request = CreateQueue {
            account: account.to_string(),
            region: region.to_string(),
            name: name.to_string(),
            attributes,
            reuse_after_ms: Some(0),
            ..CreateQueue::default()
        };
        match broker
            .with_quota_mode(QuotaMode::Exempt)
            .queues()
            .create(request)
            .await?
        {
            Ok(queue) => Ok(queue),
            // Another request created it first.
            Err(_) => broker
                .queues()
                .find(*account, region, name)
                .await?
                .ok_or(RouteError::Unavailable),
        }
    }
}
