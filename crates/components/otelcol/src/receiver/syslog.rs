//! `otelcol.receiver.syslog`: receives syslog messages over TCP or UDP.

use std::sync::Arc;

use component::{BuildError, Setup};
use operators::{Entry, Multiline, RetryOnFailure, SyslogOptions, SyslogParser, Trim, Value};
use syntax::{Block, ByteSize, Stability};

use super::socket::{Listeners, Pipeline, SocketReceiver, check_address};
use super::text_input::{
    Boundary, DATAGRAM_SIZE, DEFAULT_MAX_LOG_SIZE, Framing, Parsing, TextInput, fuzz_framing, host_name_cache,
};
use crate::Output;
use crate::output::DebugMetrics;
use crate::server::ServerTls;

/// Matches the priority with which a message starts.
const MESSAGE_START: &str = r"^<\d{1,3}>";

syntax::text_enum! {
    /// What happens to a message that fails to parse.
    pub enum OnError {
        /// Forward it unparsed and log a warning.
        Send = "send",
        /// Forward it unparsed.
        SendQuiet = "send_quiet",
        /// Drop it and log a warning.
        Drop = "drop",
        /// Drop it.
        DropQuiet = "drop_quiet",
    }
}

/// Receives syslog messages over TCP or UDP and converts them to log records.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Message format: `rfc5424` or `rfc3164`.
    #[syntax(default = "rfc5424")]
    pub protocol: String,
    /// IANA time zone of RFC 3164 timestamps, such as `Europe/Paris`.
    #[syntax(default = "UTC")]
    pub location: String,
    /// Whether each message starts with its length (RFC 6587). Requires `tcp`.
    pub enable_octet_counting: bool,
    /// Maximum length of an octet-counted message; longer ones fail to parse. 0, the default, disables this
    /// limit. Alloy's default is 8192.
    pub max_octets: usize,
    /// Accept messages without a priority. They get no severity and no facility.
    pub allow_skip_pri_header: bool,
    /// The byte that ends each message: `LF` or `NUL`. Requires `tcp` and `rfc5424`.
    pub non_transparent_framing_trailer: String,
    /// What happens to a message that fails to parse.
    #[syntax(default = OnError::Send)]
    pub on_error: OnError,
    /// Receives messages over TCP.
    #[syntax(block)]
    pub tcp: Option<Tcp>,
    /// Receives messages over UDP.
    #[syntax(block)]
    pub udp: Option<Udp>,
    /// Has no effect: the receiver stops reading while downstream queues are full.
    #[syntax(block, ignored)]
    pub retry_on_failure: RetryOnFailure,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
    /// The components that receive the log records.
    #[syntax(block, required)]
    pub output: Output,
}

/// The arguments that the `tcp` and `udp` blocks share.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Listener {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(required)]
    pub listen_address: String,
    /// Add the address, port and host name of the sender and of the listener as `net.*` attributes.
    pub add_attributes: bool,
    /// Treat each datagram, or all data of a connection, as one message.
    pub one_log_per_packet: bool,
    /// Character encoding, such as `utf-16le`. Defaults to `utf-8`. With `nop`, the input is not split.
    pub encoding: String,
    /// Whether to keep whitespace at the start of a message.
    pub preserve_leading_whitespaces: bool,
    /// Whether to keep whitespace at the end of a message.
    pub preserve_trailing_whitespaces: bool,
    /// Splits the input at a pattern instead of at each newline, or for UDP at each line with a priority.
    #[syntax(block)]
    pub multiline: Option<Multiline>,
}

/// Receives messages over TCP.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Tcp {
    /// The address and the message boundaries.
    #[syntax(squash)]
    pub listener: Listener,
    /// Maximum size of a message, at least 64 KiB. Longer messages are split, or truncated if they are
    /// octet-counted. 0 selects the default.
    #[syntax(default = DEFAULT_MAX_LOG_SIZE)]
    pub max_log_size: ByteSize,
    /// TLS settings of the listener. Without this block, connections are not encrypted.
    #[syntax(block)]
    pub tls: Option<ServerTls>,
}

/// Receives messages over UDP.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Udp {
    /// The address and the message boundaries.
    #[syntax(squash)]
    pub listener: Listener,
    /// Has no effect: datagrams are read and processed in batches.
    #[syntax(block, name = "async", ignored)]
    pub concurrency: Option<Concurrency>,
}

/// Has no effect: datagrams are read and processed in batches.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Concurrency {
    /// Has no effect.
    pub readers: i64,
    /// Has no effect.
    pub processors: i64,
    /// Has no effect.
    pub max_queue_length: i64,
}

impl Listener {
    fn framing(&self, max_log_size: ByteSize) -> Result<Framing, String> {
        check_address("listen_address", &self.listen_address)?;
        let trim = Trim {
            preserve_leading_whitespaces: self.preserve_leading_whitespaces,
            preserve_trailing_whitespaces: self.preserve_trailing_whitespaces,
        };
        Framing::new(&self.encoding, self.multiline.as_ref(), self.one_log_per_packet, trim, max_log_size)
    }
}

impl Udp {
    /// A datagram holds one message (RFC 5426, 3.1), which may have several lines. Some senders put several
    /// messages into one, so a line that starts with a priority begins another.
    fn framing(&self) -> Result<Framing, String> {
        let mut listener = self.listener.clone();
        let framing = listener.framing(DATAGRAM_SIZE)?;
        if listener.multiline.is_some() || matches!(framing.boundary, Boundary::End) {
            return Ok(framing);
        }

        let line_start_pattern = MESSAGE_START.to_owned();
        listener.multiline =
            Some(Multiline { line_start_pattern, line_end_pattern: String::new(), omit_pattern: false });
        listener.framing(DATAGRAM_SIZE)
    }
}

impl Arguments {
    fn parser(&self) -> Result<SyslogParser, String> {
        SyslogParser::new(SyslogOptions {
            protocol: &self.protocol,
            location: &self.location,
            enable_octet_counting: self.enable_octet_counting,
            max_octets: self.max_octets,
            allow_skip_pri_header: self.allow_skip_pri_header,
            non_transparent_framing_trailer: &self.non_transparent_framing_trailer,
        })
    }

    fn tcp_framing(&self, tcp: &Tcp) -> Result<Framing, String> {
        let max_log_size = if tcp.max_log_size.0 == 0 { DEFAULT_MAX_LOG_SIZE } else { tcp.max_log_size };
        let mut framing = tcp.listener.framing(max_log_size)?;
        if !tcp.listener.one_log_per_packet {
            if self.enable_octet_counting {
                framing.boundary = Boundary::OctetCount;
            } else if self.non_transparent_framing_trailer == "NUL" && tcp.listener.multiline.is_none() {
                framing.boundary = Boundary::Nul;
            }
        }
        Ok(framing)
    }

    fn validate(&self) -> Result<(), String> {
        self.parser()?;
        if let Some(udp) = &self.udp {
            udp.framing().map_err(|error| format!("udp: {error}"))?;
        }
        match &self.tcp {
            Some(tcp) => self.tcp_framing(tcp).map(drop).map_err(|error| format!("tcp: {error}")),
            None if self.udp.is_none() => Err("add a tcp or udp block".to_owned()),
            None if self.enable_octet_counting || !self.non_transparent_framing_trailer.is_empty() => {
                Err("enable_octet_counting and non_transparent_framing_trailer require a tcp block"
                    .to_owned())
            }
            None => Ok(()),
        }
    }
}

/// The `otelcol.receiver.syslog` component.
pub struct Syslog;

impl SocketReceiver for Syslog {
    const NAME: &'static str = "otelcol.receiver.syslog";
    const STABILITY: Stability = Stability::PublicPreview;
    type Arguments = Arguments;

    fn take_output(arguments: &mut Arguments) -> Output {
        std::mem::take(&mut arguments.output)
    }

    fn listen(
        arguments: &Arguments,
        pipeline: &Arc<Pipeline>,
        _: &Setup,
        listeners: &mut Listeners,
    ) -> Result<(), BuildError> {
        let input = |listener: &Listener, framing: Framing, parser: SyslogParser| TextInput {
            pipeline: pipeline.clone(),
            framing,
            host_names: listener.add_attributes.then(host_name_cache),
            parsing: Some(Parsing {
                parser,
                drops_on_error: matches!(arguments.on_error, OnError::Drop | OnError::DropQuiet),
                is_quiet: matches!(arguments.on_error, OnError::SendQuiet | OnError::DropQuiet),
            }),
        };
        let parser = arguments.parser().map_err(BuildError::new)?;
        if let Some(tcp) = &arguments.tcp {
            let framing = arguments.tcp_framing(tcp).map_err(BuildError::new)?;
            let input = input(&tcp.listener, framing, parser.clone());
            input.listen_tcp(&tcp.listener.listen_address, tcp.tls.as_ref(), listeners)?;
        }
        if let Some(udp @ Udp { listener, .. }) = &arguments.udp {
            let framing = udp.framing().map_err(BuildError::new)?;
            input(listener, framing, parser.without_framing())
                .listen_udp(&listener.listen_address, listeners)?;
        }
        Ok(())
    }
}

/// Fuzzing entry point for the framing and parsing of streams.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    const NOW: u64 = 1_768_478_400_000_000_000;
    let records = fuzz_framing(data);
    for (protocol, enable_octet_counting) in [("rfc3164", false), ("rfc5424", false), ("rfc5424", true)] {
        let options = SyslogOptions {
            protocol,
            enable_octet_counting,
            allow_skip_pri_header: true,
            ..SyslogOptions::default()
        };
        let Ok(parser) = SyslogParser::new(options) else { continue };
        for record in &records {
            drop(parser.apply(&mut Entry::new(Value::from(record.clone()), NOW)));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use crate::receiver::socket::testing::{start, wait_for};

    #[tokio::test]
    async fn datagram_is_split_only_before_another_message() {
        let (component, collected) = start::<Syslog>("udp { listen_address = \"127.0.0.1:0\" }");
        let address = component.addresses().replace(" (UDP)", "");

        let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.send_to(b"<13>1 - - - - - - a\n  at b\n<13>1 - - - - - - c\n", address).await.unwrap();

        let records = wait_for(&collected, 2).await;
        assert!(records[0].contains(r#""message":"a\n  at b""#), "{records:?}");
        assert!(records[1].contains(r#""message":"c""#), "{records:?}");
    }

    #[tokio::test]
    async fn tcp_and_udp_work_together_and_invalid_messages_are_dropped() {
        let (component, collected) = start::<Syslog>(
            "on_error = \"drop\"\nenable_octet_counting = true\n\
             tcp { listen_address = \"127.0.0.1:0\" }\nudp { listen_address = \"127.0.0.1:0\" }",
        );
        let addresses = component.addresses();
        let (tcp, udp) = addresses.trim_end_matches(" (UDP)").split_once(", ").unwrap();
        let attributes = r#"{"facility":1,"facility_text":"user","message":"m","priority":13,"version":1}"#;

        let mut stream = tokio::net::TcpStream::connect(tcp).await.unwrap();
        stream.write_all(b"3 bad19 <13>1 - - - - - - m").await.unwrap();
        assert_eq!(wait_for(&collected, 1).await, [format!("0 19 <13>1 - - - - - - m {attributes}")]);

        let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.send_to(b"bad\n<13>1 - - - - - - m\n\0", udp).await.unwrap();
        assert_eq!(wait_for(&collected, 1).await, [format!("0 <13>1 - - - - - - m {attributes}")]);
    }
}
