//! Assembles a node and starts its task.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use tokio::{
    sync::{mpsc, watch},
    task::AbortHandle,
    time::Instant,
};

use super::{
    calls::PeerCalls,
    connectivity::ConnectivityTracker,
    context::Context,
    driver::Driver,
    input::{Commands, EVENT_BATCH, Inputs},
    io::Io,
    keys::{Keys, MoveLog},
    majority::MajorityTracker,
    status::Status,
};
use crate::{
    auth::Key,
    clock::Clock,
    config::Config,
    gossip,
    membership::{Identity, Record},
    metrics::Metrics,
    resolve::{Dns, Resolver},
    transport::{Connector, LocalNode, outbound::Outbound, stream::Transport},
};

/// A node's dependencies other than its configuration.
pub(super) struct Environment {
    pub(super) connector: Arc<dyn Connector>,
    pub(super) dns: Arc<dyn Dns>,
    pub(super) clock: Clock,
}

/// The handles of a running node.
pub(super) struct RunningNode {
    pub(super) commands: Commands,
    pub(super) transport: Arc<Transport>,
    pub(super) calls: PeerCalls,
    pub(super) status: Arc<Status>,
    pub(super) moves: MoveLog,
    pub(super) connectivity: ConnectivityTracker,
    pub(super) majority: MajorityTracker,
    pub(super) clock: Clock,
    pub(super) task: AbortHandle,
}

/// Starts a node on the current runtime.
pub(super) fn start(config: Arc<Config>, metrics: Arc<Metrics>, environment: Environment) -> RunningNode {
    let Environment { connector, dns, clock } = environment;
    metrics.minimum_size.set(config.wait_for_size as i64);
    let record = first_record(&config, clock.now().wall_ms);
    let cx = Context::new(config, metrics, record, Instant::now(), clock.now());

    let (events, events_rx) = mpsc::channel(EVENT_BATCH);
    let (gossip_tx, gossip_rx) = mpsc::channel(gossip::INBOX_CAPACITY);
    let (closing, closed) = watch::channel(false);
    let transport = Arc::new(Transport::new(local(&cx, &clock), events, gossip_tx, closed));
    let (commands, inputs) = Inputs::new(events_rx);
    let status = Arc::new(Status::new(cx.me()));

    let outbound = Outbound { transport: transport.clone(), connector };
    let resolver = Resolver::new(dns, cx.config.default_port);
    let mut io = Io::new(outbound, resolver, status.clone(), commands.clone(), closing);
    io.start_gossip(gossip::GossipSetup::new(
        transport.local.cluster.clone(),
        cx.config.gossip_interval,
        transport.pool.clone(),
        gossip_rx,
        cx.metrics.clone(),
    ));
    let calls = io.calls();

    let mut keys = Keys::new(&cx, clock.clone(), commands.for_components());
    let moves = keys.leases().move_log();
    let driver = Driver::new(cx, keys, io, clock.clone());
    let connectivity = driver.connectivity();
    let majority = driver.majority();
    let task = tokio::spawn(driver.run(inputs)).abort_handle();
    RunningNode { commands, transport, calls, status, moves, connectivity, majority, clock, task }
}

fn local(cx: &Context, clock: &Clock) -> LocalNode {
    let config = &cx.config;
    LocalNode {
        protocols: config.protocols,
        key: ArcSwapOption::from_pointee(config.key.clone()),
        has_tls: config.tls.is_some(),
        ..LocalNode::new(&config.cluster_name, cx.me().clone(), clock.clone(), cx.metrics.clone())
    }
}

fn first_record(config: &Config, generation: u64) -> Record {
    let identity =
        Identity { name: config.node_name.as_str().into(), generation, addr: config.advertise_addr };
    Record {
        version: config.version.clone(),
        zone: config.zone.clone(),
        policy: config.partition_policy,
        key_ids: config.key.as_ref().map(Key::ids),
        ..Record::new(identity)
    }
}
