//! Converts syslog messages to log lines.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use component::{Fanout, RelabelRules};
use futures_util::future::join_all;
use model::flow::{Capacity, Downstream as _};
use model::logs::Logs;
use model::{Labels, Receipt, Throttle};
use net::dns::{Eviction, Expiry, ReverseCache, ReversePolicy};
use prometheus::IntCounter;
use stages::Warning;
use syslog::{Message, canonical};
use tokio::time::sleep;

use super::arguments::{Format, Listener};
use crate::labels::apply_relabel_rules;
use crate::source::remote::{Batch, Line};

/// The interval between capacity checks under backpressure.
const BACKPRESSURE_RETRY: Duration = Duration::from_millis(50);
/// How senders are named: by all their reverse DNS names, or by an empty string.
pub(super) const HOSTNAME_POLICY: ReversePolicy = ReversePolicy {
    format: |names| names.join(","),
    ttl: Duration::from_secs(600),
    expiry: Expiry::RefreshInBackground,
    capacity: 1000,
    eviction: Eviction::Oldest,
};
/// Lines at which a batch is forwarded. Finding the stream of a line takes time in proportion to the batch.
const BATCH_LINES: usize = 1000;
/// Bytes of the labels that the structured data of one message may become. Each label repeats the ID of its
/// element, so the size is quadratic in that of the message.
const MAX_DATA_LABEL_BYTES: usize = 64 << 10;

/// The labels that identify a sender.
pub(super) type SenderLabels = Vec<(&'static str, String)>;

/// What all listeners of a component share.
pub(super) struct MessageProcessor {
    pub outputs: ArcSwap<Fanout<Logs>>,
    pub rules: ArcSwap<Option<RelabelRules>>,
    pub entries: IntCounter,
    pub errors: IntCounter,
    pub empty: IntCounter,
    /// Datagrams dropped under backpressure.
    pub dropped: Warning,
    pub too_long: Warning,
    pub over_max_length: Warning,
    pub structured_data_too_large: Warning,
    /// The limit for the incomplete messages of all TCP connections.
    pub incomplete_messages: component::StateLimit,
    pub hostnames: Arc<ReverseCache>,
}

impl MessageProcessor {
    /// Whether the pipeline has capacity.
    pub fn has_capacity(&self) -> bool {
        self.outputs.load().capacity(()) == Capacity::Available
    }

    /// Waits until the pipeline has capacity and no stage pauses the connection.
    pub async fn wait_for_capacity(&self, throttle: &Throttle) {
        while !self.has_capacity() || !memory::budget().admits_input() || throttle.is_paused() {
            sleep(BACKPRESSURE_RETRY).await;
        }
    }

    /// The labels of senders.
    pub async fn labels_by_sender(
        &self,
        address: impl Iterator<Item = IpAddr>,
    ) -> HashMap<IpAddr, SenderLabels> {
        let address: BTreeSet<IpAddr> = address.collect();
        join_all(address.into_iter().map(async |address| (address, self.sender_labels(address).await)))
            .await
            .into_iter()
            .collect()
    }

    /// The labels of a sender's connection.
    pub async fn sender_labels(&self, address: IpAddr) -> SenderLabels {
        if self.rules.load().is_none() {
            return Vec::new(); // only rules can use them
        }
        vec![
            ("__syslog_connection_ip_address", address.to_string()),
            ("__syslog_connection_hostname", self.hostnames.name(address).await),
        ]
    }

    /// Parses a message and adds its line to the batch.
    pub fn add(
        &self,
        listener: &Listener,
        sender_labels: &[(&str, String)],
        bytes: &[u8],
        batch: &mut Batch,
    ) {
        let text = String::from_utf8_lossy(bytes);
        let full_text = text.trim_end_matches(['\r', '\n', '\0']);
        // Loki merges equal lines with the same timestamp.
        let now = crate::now() + batch.lines.len() as i64;
        let mut message = match listener.syslog_format {
            Format::Raw => Message::raw(full_text),
            _ => Message::parse(full_text, now),
        };
        if let Some(cisco) = listener.rfc3164_cisco_components.as_ref().filter(|_| !listener.is_raw()) {
            message
                .apply_cisco_components(cisco.message_counter || cisco.enable_all || !cisco.sequence_number);
        }
        if !message.has_priority && listener.syslog_format != Format::Raw {
            self.errors.inc();
        }
        if message.text.is_empty() || full_text.trim().is_empty() {
            self.empty.inc();
            if !listener.rfc5424_allow_empty_msg {
                return;
            }
        }
        let Some(labels) = self.labels(listener, sender_labels, &message) else { return };
        let line = if listener.use_rfc5424_message && message.is_rfc5424 {
            canonical::format(full_text, &message)
        } else {
            message.text.to_owned()
        };
        let time = if listener.use_incoming_timestamp { message.time.unwrap_or(now) } else { now };
        let stream = batch.stream_index(labels);
        batch.lines.push(Line { time, text: line, stream });
    }

    fn labels(
        &self,
        listener: &Listener,
        sender_labels: &[(&str, String)],
        message: &Message<'_>,
    ) -> Option<Labels> {
        let static_labels =
            listener.labels.iter().map(|(hostname, value)| (hostname.as_str(), value.as_str()));
        let rules = self.rules.load();
        let Some(rules) = &**rules else { return Some(static_labels.collect()) };
        let mut labels = static_labels.collect::<Labels>().to_builder();
        for (hostname, value) in sender_labels {
            labels.set(hostname, value);
        }
        for (hostname, value) in [
            ("severity", message.severity),
            ("facility", message.facility),
            ("hostname", message.host),
            ("app_name", message.app),
            ("proc_id", message.process),
            ("msg_id", message.id),
            ("msg_counter", without_leading_zeros(message.counter)),
            ("sequence", without_leading_zeros(message.sequence)),
        ] {
            labels.set(&format!("__syslog_message_{hostname}"), value);
        }
        if listener.label_structured_data {
            let mut bytes = 0;
            for (id, hostname, value) in &message.structured_data {
                let hostname = format!("__syslog_message_sd_{}_{hostname}", id.replace('@', "_"));
                bytes += hostname.len() + value.len();
                if bytes > MAX_DATA_LABEL_BYTES {
                    self.structured_data_too_large.add(1);
                    break;
                }
                labels.set(&hostname, value);
            }
        }
        apply_relabel_rules(labels, Some(rules)).map(|labels| labels.build())
    }

    /// Forwards a batch. Syslog has no acknowledgements, so lost lines cannot be resent.
    pub fn forward(&self, batch: &Batch, throttle: Option<&Throttle>) {
        let receipt = throttle.map(|throttle| Receipt::new(drop).throttled_by(throttle)).unwrap_or_default();
        batch.send(&self.outputs.load(), &[], &receipt);
        self.entries.inc_by(batch.lines.len() as u64);
    }

    /// Forwards and empties the batch if it is full.
    pub fn forward_if_full(&self, batch: &mut Batch, throttle: Option<&Throttle>) {
        if batch.lines.len() >= BATCH_LINES {
            self.forward(&std::mem::take(batch), throttle);
        }
    }
}

fn without_leading_zeros(number: &str) -> &str {
    match number.trim_start_matches('0') {
        "" if !number.is_empty() => "0",
        digits => digits,
    }
}
