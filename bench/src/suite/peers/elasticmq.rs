//! The `elasticmq` scenario: sends to one node, compared with ElasticMQ, an in-memory SQS server.

use std::path::Path;
use std::time::{Duration, Instant};

use super::clusters::{READY_MAX, program, written};
use crate::load::send;
use crate::suite::server::{Server, free_address};
use crate::suite::throughput::median;
use crate::suite::{Bench, create, delete};

pub(in crate::suite) async fn elasticmq(bench: &mut Bench) -> Result<(), String> {
    let jars = program("ELASTICMQ_JARS")?;
    let home = bench.home("elasticmq/peer");
    let address = free_address()?;
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    let text = format!(
        "rest-sqs {{ bind-port = {port}, bind-hostname = \"{host}\" }}\nrest-stats.enabled = false\nnode-address {{ host = \"{host}\", port = {port} }}\n"
    );
    let config = written(&home.join("elasticmq.conf"), &text)?;
    let arguments = [
        format!("-Dconfig.file={config}"),
        "-cp".to_owned(),
        format!("{}/*", jars.display()),
        "org.elasticmq.server.Main".to_owned(),
    ];
    let java = Path::new("java");
    let elasticmq = [Server::foreign(
        &address,
        java,
        arguments.into(),
        &[],
        &home,
    )?];
    let levada = [bench.node("elasticmq/levada").await?];
    let begun = Instant::now();
    while let Err(why) = create(&elasticmq[0], "warm").await {
        if begun.elapsed() > READY_MAX {
            return Err(format!("ElasticMQ: {why}"));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for round in 0..bench.rounds() {
        let queue = format!("bench-{round}");
        for (name, node, reports) in [
            ("Levada, one node", &levada, &mut ours),
            ("ElasticMQ, in memory", &elasticmq, &mut theirs),
        ] {
            create(&node[0], &queue).await?;
            reports.push(send::run(&bench.plan(name, node, &queue)).await);
            delete(&node[0], &queue).await?;
        }
    }
    let (ours, theirs) = (median(ours), median(theirs));
    bench.rate_ratio(&ours, (&theirs.name, theirs.messages_per_s), 1.0);
    bench.table.load(theirs);
    bench.table.load(ours);
    Ok(())
}
