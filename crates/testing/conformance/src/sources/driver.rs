//! The description of how the matrix runs a source.

use std::fmt;

/// The marker in [`Held::record`].
pub(super) const HELD: &str = "held";

/// Why a rule cannot apply to a source.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exemption(pub &'static str);

/// How the matrix runs one source.
pub(super) struct Driver {
    pub component: &'static str,
    pub input: Input,
    /// The configuration. Its first block gets the input and has the label `test`.
    ///
    /// `$PEER` stands for the path or the URL of the input, and `$TIMEOUT` for [`Timeouts`]. `$LOGS`,
    /// `$OTLP`, `$SAMPLES` and `$PROFILES` stand for the lists of outputs.
    pub blocks: &'static str,
    /// Encodes a record that contains a marker. It is complete at the latest when the next one starts.
    pub record: fn(&str) -> Vec<u8>,
    pub held: Result<Held, Exemption>,
    pub invalid: Result<Invalid, Exemption>,
}

/// A record that the source holds because more of it may follow.
#[derive(Clone, Copy)]
pub(super) struct Held {
    pub record: fn() -> Vec<u8>,
    pub at_stop: AtStop,
}

/// How a held record survives a shutdown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AtStop {
    Forwarded,
    /// The stored position stays before it. Only these bytes end it, because the server keeps it meanwhile.
    ReadAgain {
        end: &'static [u8],
    },
}

/// A malformed or oversized item.
#[derive(Clone, Copy)]
pub(super) struct Invalid {
    pub item: fn() -> Vec<u8>,
    /// The metric that counts it.
    pub counter: &'static str,
}

/// How long a source waits for the rest of a record, if that can be configured.
#[derive(Clone, Copy)]
pub(super) enum Timeouts {
    Short,
    /// Longer than a test, so that only a shutdown releases the record.
    Long,
}

impl Timeouts {
    pub const fn value(self) -> &'static str {
        match self {
            Self::Short => "2s",
            Self::Long => "1h",
        }
    }
}

/// Where the input of a source comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Input {
    File,
    Tcp,
    Udp,
    Http(Endpoint),
    Journal,
    Docker,
    PodLog,
    KubernetesEvents,
    Cloudflare,
    PubSub,
    Kafka,
    /// Kafka with TLS and SASL, whose messages are lists of records.
    EventHubs,
    /// A status page that the source polls.
    NginxStatus,
    /// The metadata of a file, which the source polls.
    FileMetadata,
}

/// The route of a source that receives requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub path: &'static str,
    pub content_type: &'static str,
    pub body: Body,
}

/// How items become the body of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Body {
    Concatenated,
    /// The items are concatenated and compressed.
    Snappy,
    /// A JSON document in which the items, separated by commas, replace `$ITEMS`.
    Json(&'static str),
    /// The protocol has one item per request.
    OneItem,
}

impl Input {
    /// Returns the start of the health message of a source that is ready for input.
    pub const fn ready_message(self) -> &'static str {
        match self {
            Self::File => "reading ",
            Self::Tcp | Self::Udp | Self::Http(_) => "listening on ",
            Self::Journal | Self::Docker | Self::PodLog | Self::KubernetesEvents | Self::Cloudflare => {
                "following 1 logs"
            }
            Self::PubSub => "pulling from ",
            Self::Kafka | Self::EventHubs => "consuming ",
            Self::NginxStatus | Self::FileMetadata => "collecting",
        }
    }

    /// Returns whether the source measures a state at intervals instead of reading records.
    pub const fn is_polled(self) -> bool {
        matches!(self, Self::NginxStatus | Self::FileMetadata)
    }

    /// Succeeds if the input keeps records while the source is stopped.
    pub const fn keeps_records(self) -> Result<(), Exemption> {
        match self {
            Self::Tcp | Self::Http(_) => Err(Exemption("a sender cannot connect, so it keeps its data")),
            Self::Udp => Err(Exemption("nothing stores a datagram for a closed port")),
            Self::NginxStatus | Self::FileMetadata => Err(Exemption("only the current state can be read")),
            _ => Ok(()),
        }
    }

    /// Succeeds if several items share a JSON document, so that a syntax error in one could cost the others.
    pub const fn has_json_lists(self) -> Result<(), Exemption> {
        match self {
            Self::Http(Endpoint { body: Body::Json(_), .. }) | Self::EventHubs => Ok(()),
            _ => Err(Exemption("the items are delimited without parsing JSON")),
        }
    }

    /// Succeeds if the peer is the API of a cloud provider.
    pub const fn is_cloud_api(self) -> Result<(), Exemption> {
        match self {
            Self::Cloudflare | Self::PubSub | Self::EventHubs => Ok(()),
            _ => Err(Exemption("the input is not a cloud API")),
        }
    }

    /// Succeeds if the source depends on a peer that can be unreachable.
    pub const fn has_peer(self) -> Result<(), Exemption> {
        match self {
            Self::Tcp | Self::Udp | Self::Http(_) => {
                Err(Exemption("a listener cannot distinguish an unreachable sender from an idle one"))
            }
            Self::File | Self::FileMetadata => {
                Err(Exemption("files are local, and a missing one may appear later"))
            }
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(endpoint) => f.write_str(endpoint.path),
            other => write!(f, "{other:?}"),
        }
    }
}
