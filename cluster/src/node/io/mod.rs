//! Executes the actions of the parts. Each operation that waits runs in its own task and returns its result
//! as an input, so that no peer blocks another.

mod placement;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures_util::future::OptionFuture;
use tokio::{sync::watch, task::JoinSet, time::timeout};

pub use placement::ForecastError;
pub(super) use placement::predict;

use super::{
    calls::PeerCalls,
    effect::Action,
    input::{CheckId, CheckResult, Commands, Input, JoinInput, JoinResponse, KeysInput},
    status::Status,
};
use crate::{
    gossip,
    membership::Identity,
    resolve::Resolver,
    transport::{ConnectError, DialError, LocalNode, frame::FrameKind, outbound::Outbound, wire::Intent},
};

/// The timeout for checking a new node, whose handshake waits 5 s.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// The node's I/O. Dropping it ends all of the node's tasks and streams.
pub(super) struct Io {
    outbound: Outbound,
    resolver: Resolver,
    calls: PeerCalls,
    commands: Commands,
    closing: watch::Sender<bool>,
    gossip_enabled: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl Drop for Io {
    fn drop(&mut self) {
        self.outbound.transport.pool.close_all();
    }
}

impl Io {
    pub(super) fn new(
        outbound: Outbound,
        resolver: Resolver,
        status: Arc<Status>,
        commands: Commands,
        closing: watch::Sender<bool>,
    ) -> Self {
        let transport = outbound.transport.clone();
        let calls = PeerCalls { me: transport.local.identity().name, transport, status };
        placement::serve(&calls, &commands);

        Self {
            outbound,
            resolver,
            calls,
            commands,
            closing,
            gossip_enabled: watch::Sender::new(false),
            tasks: JoinSet::new(),
        }
    }

    /// Starts the task that runs gossip while it is enabled.
    pub(super) fn start_gossip(&mut self, setup: gossip::GossipSetup) {
        let commands = self.commands.clone();
        let record = self.local().record.subscribe();
        let enabled = self.gossip_enabled.subscribe();

        self.tasks.spawn(gossip::run(setup, record, enabled, move |nodes| {
            commands.send(Input::Gossip(nodes));
        }));
    }

    pub(super) fn local(&self) -> &LocalNode {
        &self.outbound.transport.local
    }

    pub(super) fn calls(&self) -> PeerCalls {
        self.calls.clone()
    }

    pub(super) fn run(&mut self, action: Action) {
        let pool = &self.outbound.transport.pool;
        match action {
            Action::Send { to, kind, payload } => {
                if !pool.send(&to, kind, payload) {
                    tracing::debug!(
                        peer = %to,
                        ?kind,
                        "dropping a message because there is no stream to the peer"
                    );
                }
            }
            Action::Broadcast(payload) => pool.broadcast(FrameKind::Nodes, &payload),
            Action::Open { addr, stream } => self.outbound.dial(addr, stream),
            Action::Route { stream, peer } => pool.route(stream, peer),
            Action::Close(stream) => pool.close(stream),
            Action::Finish => self.closing.send_modify(|closing| *closing = true),
            Action::Gossip(enabled) => self.gossip_enabled.send_modify(|current| *current = enabled),
            Action::SetRecord(record) => self.local().record.send_modify(|current| *current = record),
            Action::ReportStatus(update) => self.calls.status.apply(update),
            Action::Resolve { index, source, endpoints } => {
                let resolver = self.resolver.clone();
                self.spawn(async move {
                    let result = resolver.find(&source, endpoints.as_deref()).await;
                    Input::Join(JoinInput::Resolved { index, result })
                });
            }
            Action::DialJoinAddress(addr) => {
                self.request_nodes(addr, move |result| JoinInput::Dialed { addr, result })
            }
            Action::Resync(addr) => self.request_nodes(addr, JoinInput::Resynced),
            Action::Check { check_id, newcomer, same_name_peer } => {
                self.spawn(check(self.outbound.clone(), check_id, newcomer, same_name_peer))
            }
            Action::Placement(job) => {
                let running = placement::run(self.calls(), job);
                self.spawn(async { Input::Keys(KeysInput::Placement(running.await)) });
            }
        }
    }

    /// Requests the identity and member list of the node at an address.
    fn request_nodes(
        &mut self,
        addr: SocketAddr,
        input: impl FnOnce(JoinResponse) -> JoinInput + Send + 'static,
    ) {
        let outbound = self.outbound.clone();
        self.spawn(async move {
            let session = outbound.connect(addr, Intent::Join).await;
            Input::Join(input(session.map(|session| (session.peer, session.nodes))))
        });
    }

    fn spawn(&mut self, work: impl Future<Output = Input> + Send + 'static) {
        while self.tasks.try_join_next().is_some() {}
        let commands = self.commands.clone();
        self.tasks.spawn(async move {
            commands.send(work.await);
        });
    }
}

async fn check(
    outbound: Outbound,
    check_id: CheckId,
    newcomer: SocketAddr,
    same_name_peer: Option<SocketAddr>,
) -> Input {
    let same_name_peer = OptionFuture::from(same_name_peer.map(|addr| identify(&outbound, addr)));
    let (newcomer, same_name_peer) = tokio::join!(identify(&outbound, newcomer), same_name_peer);
    Input::CheckResult(CheckResult { check_id, newcomer, same_name_peer })
}

async fn identify(outbound: &Outbound, addr: SocketAddr) -> Result<Identity, DialError> {
    let session = timeout(CHECK_TIMEOUT, outbound.connect(addr, Intent::Check))
        .await
        .map_err(|_| ConnectError::TimedOut)??;
    Ok(session.peer.identity)
}
