//! The arguments of `prometheus.receive_http`, with Alloy's defaults.

use component::{MetricsReceiver, UnstableFeature};
use net::server::ServerConfig;
use syntax::Block;

use super::decoder::{Options, Version};

/// The message of remote write 1.0.
pub(super) const MESSAGE_V1: &str = "prometheus.WriteRequest";
/// The message of remote write 2.0.
pub(super) const MESSAGE_V2: &str = "io.prometheus.write.v2.Request";

/// Receives metrics through the Prometheus remote-write protocol at `/api/v1/metrics/write`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Receivers to forward metrics to. A request is acknowledged when all of them have accepted it.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// Accepted remote write protobuf message types: `prometheus.WriteRequest`, and as an experimental
    /// feature `io.prometheus.write.v2.Request`.
    #[syntax(default = vec![MESSAGE_V1.to_owned()])]
    pub accepted_remote_write_protobuf_messages: Vec<String>,
    /// Experimental: whether to forward metric metadata. Applies to remote write 2.0 only.
    pub append_metadata: bool,
    /// Experimental: whether to add the metric type and unit as labels. Applies to remote write 2.0 only.
    pub enable_type_and_unit_labels: bool,
    /// Server settings.
    #[syntax(squash)]
    pub server: ServerConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.accepted_remote_write_protobuf_messages.is_empty() {
            return Err("accepted_remote_write_protobuf_messages must not be empty".to_owned());
        }
        if let Some(unknown) = self
            .accepted_remote_write_protobuf_messages
            .iter()
            .find(|message| ![MESSAGE_V1, MESSAGE_V2].contains(&&***message))
        {
            return Err(format!(
                "unsupported protobuf message {unknown:?}: valid values are {MESSAGE_V1:?} and {MESSAGE_V2:?}"
            ));
        }
        Ok(())
    }

    /// Returns the experimental features in use.
    pub(super) fn unstable_features(&self) -> Vec<UnstableFeature> {
        let accepts = format!("{MESSAGE_V2:?} in accepted_remote_write_protobuf_messages");
        let features = [
            (self.append_metadata, "attribute \"append_metadata\""),
            (self.enable_type_and_unit_labels, "attribute \"enable_type_and_unit_labels\""),
            (self.accepts(Version::V2), accepts.as_str()),
        ];
        let used = features.into_iter().filter(|(used, _)| *used);
        used.map(|(_, feature)| {
            UnstableFeature::experimental(format!("{feature} of prometheus.receive_http"))
        })
        .collect()
    }

    pub(super) fn accepts(&self, version: Version) -> bool {
        let message = match version {
            Version::V1 => MESSAGE_V1,
            Version::V2 => MESSAGE_V2,
        };
        self.accepted_remote_write_protobuf_messages.iter().any(|accepted| accepted == message)
    }

    pub(super) fn options(&self) -> Options {
        Options {
            append_metadata: self.append_metadata,
            type_and_unit_labels: self.enable_type_and_unit_labels,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use syntax::{Scope, ToValue};

    fn decode(source: &str) -> Result<Arguments, String> {
        let scope = Scope::new().with("to", MetricsReceiver::new("to").to_value());
        let forward = if source.contains("forward_to") { "" } else { "forward_to = []\n" };
        syntax::decode_str(&format!("{forward}{source}"), &scope).map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_match_alloy() {
        let arguments = decode("").unwrap();
        assert!(arguments.accepts(Version::V1) && !arguments.accepts(Version::V2));
        assert_eq!(arguments.options(), Options::default());
        assert_eq!(arguments.server.http.listen_port, 8080);
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for (source, part) in [
            ("accepted_remote_write_protobuf_messages = []".to_owned(), "must not be empty"),
            (
                "accepted_remote_write_protobuf_messages = [\"prometheus.WriteRequest\", \"x\"]".to_owned(),
                "\"x\"",
            ),
        ] {
            let error = decode(&source).unwrap_err();
            assert!(error.contains(part), "{source}: {error}");
        }
    }

    #[test]
    fn experimental_arguments_are_reported() {
        for (source, part) in [
            ("append_metadata = true", "append_metadata"),
            ("enable_type_and_unit_labels = true", "enable_type_and_unit_labels"),
            (
                "accepted_remote_write_protobuf_messages = [\"io.prometheus.write.v2.Request\"]",
                "io.prometheus.write.v2.Request",
            ),
        ] {
            let unstable_features = decode(source).unwrap().unstable_features();
            assert!(
                matches!(unstable_features.as_slice(), [only] if only.description.contains(part)),
                "{unstable_features:?}"
            );
        }
        assert_eq!(decode("").unwrap().unstable_features(), []);
    }
}
