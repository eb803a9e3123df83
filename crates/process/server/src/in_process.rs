//! Runs a node inside another program. The tests in `tests/services` use it.

use std::sync::Arc;
use std::time::Instant;

use futures::future::LocalBoxFuture;
use levada_gateway::Gateway;
use levada_node::Environment;
use levada_outbound::Transport;

use crate::config::Config;
use crate::serve::{ServeError, create_gateway, run};
use crate::transports::Transports;

/// Creates a node without listeners or signal handlers, for tests. `environment` provides its clock and disk, and `transport`
/// receives its outbound HTTP requests. The node runs while the future is polled, which ends only if the node fails.
pub fn serve_in_process(
    config: Config,
    environment: Environment,
    transport: Arc<dyn Transport>,
) -> (Arc<Gateway>, LocalBoxFuture<'static, ServeError>) {
    let (pages, gateway, audit_records) = create_gateway(
        &config,
        environment.master_keys.clone(),
        environment.host.memory.clone(),
    );
    let handle = Arc::clone(&gateway);
    let running = async move {
        let transports = match Transports::open(&config, Some(transport)).await {
            Ok(transports) => transports,
            Err(error) => return error.into(),
        };
        run(
            &pages,
            &gateway,
            &config,
            config.http_listen,
            (&transports, environment),
            audit_records,
            Instant::now(),
        )
        .await
    };
    (handle, Box::pin(running))
}
