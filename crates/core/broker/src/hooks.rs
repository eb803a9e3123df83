//! Collects the broker's background tasks and handlers of peer requests.

use std::sync::{Arc, Weak};

use levada_engine::Arrival;
use levada_replica::Group;
use levada_router::{Hooks, Router, Watcher};
use levada_types::{PartitionId, ResourceId};

use crate::resources::dropped_records;
use crate::state::State;
use crate::{peers, queues, resources, streams, tables, tiering};

impl State {
    /// The request handlers, tasks and watcher that the router runs for the broker.
    pub fn hooks(self: &Arc<Self>) -> Hooks {
        let mut hooks = Hooks::default();
        queues::register_hooks(&mut hooks, self);
        streams::register_hooks(&mut hooks, self);
        tables::register_hooks(&mut hooks, self);
        tiering::register_hooks(&mut hooks, self);
        peers::register_hooks(&mut hooks, self);
        resources::register_hooks(&mut hooks, self);
        hooks.watchers.push(self.clone());
        hooks
    }
}

impl Watcher for State {
    fn claimable(&self, router: &Router, queue: ResourceId, partition: PartitionId) {
        let catalog = router.catalog();
        if !self.queues.mark_ready(catalog, queue, partition)
            && catalog.read(|rows| rows.topic(queue.0).is_some() || rows.next_queue_id() <= queue)
        {
            self.topics.fan_out_added.notify_one();
        }
    }

    fn expired(&self, router: &Router, queue: ResourceId, count: u64) {
        dropped_records::count_expired(router, queue, count);
    }

    fn arrived(&self, partition: PartitionId, arrivals: &[Arrival]) {
        if let Some(observer) = self.arrival_observer.get().and_then(Weak::upgrade) {
            observer.arrived(partition, arrivals);
        }
    }

    fn became_leader(&self, router: &Router, group: &Group) {
        self.queues.on_became_leader(router.catalog(), group);
        self.topics.fan_out_added.notify_one();
    }
}
