//! The other side of each input: a sender, a file or a mock server.

mod cloudflare;
mod docker;
mod event_hubs;
mod files;
pub(super) mod kafka;
mod kubernetes;
mod nginx;
mod pubsub;
mod senders;
mod server;
mod tls_relay;

use std::io;
use std::path::Path;

use net::Environment;
use tokio::runtime::Handle;

use super::driver::Input;

/// What a sender does after it has sent items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// It does not send them again.
    Final,
    /// It must send them again later.
    Retry,
}

/// Whether a source can read from its peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Availability {
    Reachable,
    Unreachable,
}

/// Provides the input of a source.
pub(super) trait Peer {
    /// Sends or stores items. `listen_address` is that of the source, if it has one.
    fn send(&mut self, items: &[&[u8]], listen_address: &str) -> io::Result<Reply>;

    /// Returns the path or the URL that the source reads.
    fn location(&self) -> String {
        String::new()
    }

    /// Returns the environment variables of the source.
    fn environment(&self) -> Environment {
        Environment::from_pairs([])
    }

    /// Starts or ends an outage. The peer stores items during an outage too.
    fn set_availability(&mut self, _: Availability) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Puts the peer behind a link with 300 ms of latency and 1 MB/s.
    fn slow_down(&mut self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns whether the source has confirmed all items, if the protocol has confirmations. A source may
    /// read unconfirmed items again after an outage.
    fn is_caught_up(&self) -> bool {
        true
    }
}

/// Starts the peer of an input. It may keep files in `directory`.
pub(super) fn start(input: Input, directory: &Path, runtime: &Handle) -> io::Result<Box<dyn Peer>> {
    Ok(match input {
        Input::File | Input::FileMetadata => Box::new(files::LogFile::new(directory)),
        Input::Journal => Box::new(files::Journal::create(directory)?),
        Input::Tcp => Box::new(senders::TcpSender::default()),
        Input::Udp => Box::new(senders::UdpSender),
        Input::Http(endpoint) => Box::new(senders::HttpSender(endpoint)),
        Input::Docker => Box::new(docker::Engine::start(runtime)?),
        Input::PodLog => Box::new(kubernetes::Cluster::with_pod(runtime)),
        Input::KubernetesEvents => Box::new(kubernetes::Cluster::with_events(runtime)),
        Input::Cloudflare => Box::new(cloudflare::Logpull::start(runtime)?),
        Input::PubSub => Box::new(pubsub::Subscription::start(runtime)?),
        Input::Kafka => Box::new(kafka::Topic::start()),
        Input::EventHubs => Box::new(event_hubs::EventHub::start(runtime)?),
        Input::NginxStatus => Box::new(nginx::StatusPage::start(runtime)?),
    })
}
