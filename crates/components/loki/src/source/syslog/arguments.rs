//! The arguments of `loki.source.syslog`.

use std::collections::BTreeMap;
use std::time::Duration;

use component::RelabelRules;
use net::TlsConfig;
use net::server::{ClientAuth, ServerTlsConfig};
use syntax::Block;
use syslog::framing::Content;

use crate::LogsReceiver;

const DEFAULT_IDLE_TIMEOUT: Duration = Duration::from_secs(120);

syntax::text_enum! {
    /// The transport protocol.
    pub enum Protocol {
        /// TCP, with or without TLS.
        Tcp = "tcp",
        /// UDP.
        Udp = "udp",
    }
}

syntax::text_enum! {
    /// The message format.
    pub enum Format {
        /// RFC 5424 or RFC 3164, detected per message.
        Rfc5424 = "rfc5424",
        /// Behaves the same as `rfc5424`.
        Rfc3164 = "rfc3164",
        /// Everything after the priority is the message text.
        Raw = "raw",
    }
}

/// Receives syslog messages over TCP or UDP.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// An address to listen on, and how to parse its messages.
    #[syntax(block)]
    pub listener: Vec<Listener>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use labels such as
    /// `__syslog_message_hostname`. Labels that start with `__` are removed afterwards.
    pub relabel_rules: Option<RelabelRules>,
}

/// An address to listen on, and how to parse its messages.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Listener::check")]
pub struct Listener {
    /// Host and port to listen on. Without a host, listens on all interfaces.
    #[syntax(required)]
    pub address: String,
    /// Transport protocol: `tcp` or `udp`.
    #[syntax(default = Protocol::Tcp)]
    pub protocol: Protocol,
    /// How long a TCP connection may be idle before it is closed. `0s` selects the default.
    #[syntax(default = DEFAULT_IDLE_TIMEOUT)]
    pub idle_timeout: Duration,
    /// Whether to expose structured data to the rules as `__syslog_message_sd_<id>_<name>` labels.
    pub label_structured_data: bool,
    /// Labels to add to every line.
    pub labels: BTreeMap<String, String>,
    /// Whether to keep the sender's timestamp. Otherwise each line gets its time of arrival.
    pub use_incoming_timestamp: bool,
    /// Whether to forward the whole RFC 5424 message, including its header. Its structured data is sorted.
    pub use_rfc5424_message: bool,
    /// Has no effect. A timestamp without a year gets the year that is closest to the current time.
    #[syntax(ignored)]
    pub rfc3164_default_to_current_year: bool,
    /// Whether to forward messages without text as empty lines. Otherwise they are dropped.
    pub rfc5424_allow_empty_msg: bool,
    /// Maximum message size in bytes. Longer UDP datagrams are truncated, and longer octet-counted TCP
    /// messages are dropped unless the format is `raw`. 0, the default, disables this limit; Alloy's default
    /// is 8192. Messages above 1 MiB that are not dropped are split.
    pub max_message_length: i64,
    /// TLS certificate and key of the listener. With `ca_pem` or `ca_file`, clients must present a
    /// certificate signed by that CA.
    #[syntax(block)]
    pub tls_config: TlsConfig,
    /// Message format. `rfc5424` and `rfc3164` both detect the format per message. With `raw`, everything
    /// after the priority is the message text.
    #[syntax(default = Format::Rfc5424)]
    pub syslog_format: Format,
    /// Options for `syslog_format = "raw"`.
    #[syntax(block)]
    pub raw_format_options: Option<RawFormat>,
    /// Cisco extensions are always parsed. With this block, a mnemonic such as `%SYS-5-CONFIG_I` is also
    /// moved from the line to `__syslog_message_app_name`.
    #[syntax(block)]
    pub rfc3164_cisco_components: Option<Cisco>,
    /// Has no effect. All received datagrams are processed together.
    #[syntax(default = 10_i64, ignored)]
    pub udp_queue_size: i64,
    /// Has no effect. Up to 1000 sender host names are cached.
    #[syntax(default = 128_i64, ignored)]
    pub udp_host_cache_size: i64,
}

/// Options for `syslog_format = "raw"`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct RawFormat {
    /// Whether messages end with a NUL byte instead of a newline.
    pub use_null_terminator_delimiter: bool,
}

/// Cisco extensions to RFC 3164.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Cisco {
    /// Enables all options.
    pub enable_all: bool,
    /// Whether messages start with a message counter.
    pub message_counter: bool,
    /// Whether messages have a sequence number. Without `message_counter`, a single number before the
    /// timestamp is the sequence number.
    pub sequence_number: bool,
    /// Has no effect: the host name is always parsed.
    #[syntax(ignored)]
    pub hostname: bool,
    /// Has no effect: fractional seconds are always parsed.
    #[syntax(ignored)]
    pub second_fractions: bool,
}

impl Listener {
    fn check(&self) -> Result<(), String> {
        if !self.tls_config.ca_pem.is_empty() || !self.tls_config.ca_file.is_empty() {
            let tls = &self.tls_config;
            if tls.cert_pem.is_empty() && tls.cert_file.is_empty() {
                return Err(
                    "tls_config: the listener requires its own certificate; set cert_pem or cert_file, \
                     and the key"
                        .to_owned(),
                );
            }
        }
        crate::labels::check_argument("labels", &self.labels)
    }

    /// The idle timeout. Zero selects the default, because Alloy's converter writes `0s` for an unset value.
    pub fn effective_idle_timeout(&self) -> Duration {
        if self.idle_timeout.is_zero() { DEFAULT_IDLE_TIMEOUT } else { self.idle_timeout }
    }

    /// The limit that `max_message_length` sets, or `usize::MAX` if it is disabled.
    pub fn max_length(&self) -> usize {
        usize::try_from(self.max_message_length).ok().filter(|max| *max > 0).unwrap_or(usize::MAX)
    }

    /// Whether the format is `raw`.
    pub fn is_raw(&self) -> bool {
        self.syslog_format == Format::Raw
    }

    /// What the messages contain, which determines how they are framed.
    pub fn content(&self) -> Content {
        if self.is_raw() { Content::Raw } else { Content::Syslog }
    }

    /// The delimiter of messages without a length prefix.
    pub fn delimiter(&self) -> u8 {
        let options = self.raw_format_options.as_ref();
        if options.is_some_and(|options| options.use_null_terminator_delimiter) { 0 } else { b'\n' }
    }

    /// Converts `tls_config` to a server configuration. Returns `None` if TLS is disabled.
    pub fn tls(&self) -> Option<ServerTlsConfig> {
        let tls = &self.tls_config;
        if tls.cert_pem.is_empty() && tls.cert_file.is_empty() {
            return None;
        }
        let has_ca = !tls.ca_pem.is_empty() || !tls.ca_file.is_empty();
        Some(ServerTlsConfig {
            cert_pem: tls.cert_pem.clone(),
            cert_file: tls.cert_file.clone(),
            key_pem: tls.key_pem.clone(),
            key_file: tls.key_file.clone(),
            client_auth_type: has_ca.then_some(ClientAuth::RequireAndVerify),
            client_ca_pem: tls.ca_pem.clone(),
            client_ca_file: tls.ca_file.clone(),
            min_version: match tls.min_version {
                Some(net::TlsVersion::Tls13) => "VersionTLS13".to_owned(),
                _ => String::new(),
            },
            policy: net::TlsPolicy { max_version: tls.max_version, ..net::TlsPolicy::default() },
            ..ServerTlsConfig::default()
        })
    }
}
