//! What a target's transport determines: its client, and the metadata that is queued with its data.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use component::{BuildError, Footprint, Setup};
use http::HeaderMap;
use model::flow::TenantKey;
use net::Http2Use;
use otlp::{Kind, Telemetry};
use parking_lot::Mutex;
use sink::{Monitor, Poster, PosterConfig, TENANT_HEADER};

use super::Transport;
use super::http::{HttpTransport, SessionCookies};
use super::kafka::KafkaTransport;
use super::s3::S3Transport;
use crate::auth;
use crate::exporter::awss3::Uploader;
use crate::exporter::kafka::{KafkaHistory, KafkaSender, KafkaTarget};
use crate::exporter::metrics::Metrics;
use crate::exporter::protocol::{Options, WireFormat};
use crate::exporter::{Target, tenants};

/// The transport of a target, with the settings that only it has.
#[derive(Clone, PartialEq)]
pub(in crate::exporter) enum TransportConfig {
    /// Requests go to the target's URL.
    Direct,
    /// Requests become Kafka messages. The HTTP settings do not apply.
    Kafka(Box<KafkaTarget>),
    /// Requests become S3 objects.
    S3(Arc<Uploader>),
}

impl TransportConfig {
    /// Adds the settings that select a backend, besides the URL.
    pub fn declare_footprint(&self, footprint: &mut Footprint) {
        if let Self::S3(uploader) = self {
            uploader.declare_footprint(footprint);
        }
    }
}

/// The history of each Kafka queue, by its directory.
pub(in crate::exporter) type KafkaHistories = Mutex<HashMap<PathBuf, Arc<KafkaHistory>>>;

/// What a transport needs from its endpoint.
pub(in crate::exporter) struct ClientSettings<'a> {
    /// The headers of every request.
    pub headers: HeaderMap,
    pub connections: usize,
    /// The directory of the endpoint.
    pub dir: &'a Path,
    pub options: &'a Options,
    pub metrics: &'a Metrics,
}

/// A transport, and the monitor of the failures that only it knows.
type Connected = (Arc<dyn Transport>, Option<Arc<dyn Monitor>>);

impl Target {
    /// Creates the transport.
    pub(in crate::exporter) fn connect(
        &self,
        client: ClientSettings<'_>,
        histories: &KafkaHistories,
        setup: &Setup,
    ) -> Result<Connected, BuildError> {
        let ClientSettings { headers, connections, dir, options, metrics } = client;
        let cloud = auth::sigv4::for_endpoint(&self.auth.cloud, &self.url);
        let poster_config = PosterConfig {
            url: &self.url,
            http_client: &self.http,
            cloud_auth: &cloud,
            headers,
            reserved_headers: &["te", "grpc-encoding", "grpc-timeout"],
            connections,
            http2: if self.wire_format == WireFormat::Grpc { Http2Use::Always } else { Http2Use::Offered },
            round_robin_dns: false,
        };

        match &self.transport {
            TransportConfig::Direct => {
                let per_request = self.auth.from_origin.iter().map(auth::headers::OriginHeader::name);
                let per_request = per_request.chain(self.tenant.as_ref().map(|_| TENANT_HEADER));
                let transport = HttpTransport {
                    poster: Poster::new(poster_config, setup)?.with_overridable(per_request),
                    cookies: self.stores_cookies.then(|| SessionCookies::new(self.url.parsed().clone())),
                    metrics: metrics.clone(),
                    options: options.clone(),
                };
                Ok((Arc::new(transport), None))
            }
            TransportConfig::Kafka(destination) => {
                let history = histories.lock().entry(dir.to_owned()).or_default().clone();
                let sender = KafkaSender::new(destination, history.clone());
                Ok((Arc::new(KafkaTransport { sender, metrics: metrics.clone() }), Some(history)))
            }
            TransportConfig::S3(uploader) => {
                let poster = Poster::new(poster_config, setup)?;
                Ok((
                    Arc::new(S3Transport { poster, uploader: uploader.clone(), options: options.clone() }),
                    None,
                ))
            }
        }
    }

    /// Returns whether all data is sent one request at a time. The consumers of a topic or a bucket read data
    /// points in the order of their arrival, and more lanes would only make messages and objects smaller.
    pub(in crate::exporter) fn is_serial(&self) -> bool {
        self.kind == Kind::Metrics && self.transport != TransportConfig::Direct
    }

    /// Returns whether the queued request metadata may be more than a tenant.
    pub(in crate::exporter) fn may_queue_credentials(&self) -> bool {
        match &self.transport {
            TransportConfig::Direct => {
                self.auth.from_origin.iter().any(|header| header.name() != TENANT_HEADER)
            }
            TransportConfig::Kafka(_) | TransportConfig::S3(_) => self.forwards_metadata(),
        }
    }

    /// Returns whether request metadata is queued with the data.
    fn forwards_metadata(&self) -> bool {
        match &self.transport {
            TransportConfig::Direct => !self.auth.from_origin.is_empty(),
            TransportConfig::Kafka(destination) => destination.uses_metadata(),
            TransportConfig::S3(_) => false,
        }
    }

    /// Returns the request metadata that the exporter forwards.
    pub(in crate::exporter) fn tenant_keys(&self) -> Vec<TenantKey> {
        match &self.transport {
            TransportConfig::Direct => {
                self.auth.from_origin.iter().flat_map(|header| header.tenant_keys()).collect()
            }
            TransportConfig::Kafka(destination) => {
                let names = destination.metadata_names().into_iter();
                names.map(|name| TenantKey::Header(name.as_str().into())).collect()
            }
            TransportConfig::S3(_) => Vec::new(),
        }
    }

    /// Groups telemetry by the lines that are queued with it. A group that fails does not delay the others.
    pub(in crate::exporter) fn group(&self, telemetry: Telemetry) -> Vec<(Box<str>, Telemetry)> {
        let groups = self.group_by_headers(telemetry);
        if let Some(routing) = &self.tenant {
            return groups
                .into_iter()
                .flat_map(|(lines, group)| tenants::group(routing, &lines, group))
                .collect();
        }
        let TransportConfig::Kafka(destination) = &self.transport else { return groups };

        groups.into_iter().flat_map(|(lines, group)| destination.group_by_topic(lines, group)).collect()
    }

    /// Groups telemetry by the headers that it must be sent with.
    fn group_by_headers(&self, telemetry: Telemetry) -> Vec<(Box<str>, Telemetry)> {
        if let TransportConfig::S3(uploader) = &self.transport {
            return uploader.group(telemetry);
        }
        let origin_headers = &self.auth.from_origin;
        if !self.forwards_metadata() {
            return vec![(Box::default(), telemetry)];
        }
        let kind = telemetry.kind();
        let mut groups: Vec<(Box<str>, Telemetry)> = Vec::new();
        for part in telemetry.into_parts() {
            let headers = auth::headers_for_origin(origin_headers, part.origin.as_deref());
            let lines: String = match &self.transport {
                TransportConfig::Kafka(destination) => destination.metadata_lines(part.origin.as_deref()),
                TransportConfig::Direct | TransportConfig::S3(_) => {
                    headers.iter().map(|(name, value)| format!("{name}: {value}\n")).collect()
                }
            };
            let at = groups.iter().position(|(other, _)| **other == *lines).unwrap_or_else(|| {
                groups.push((lines.into(), Telemetry::empty(kind)));
                groups.len() - 1
            });
            groups[at].1.push(part);
        }
        groups
    }
}
