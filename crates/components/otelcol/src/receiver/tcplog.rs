//! `otelcol.receiver.tcplog`: receives lines of text over TCP.

use std::sync::Arc;

use component::{BuildError, Setup};
use operators::{Multiline, RetryOnFailure, Trim};
use syntax::{Block, ByteSize, Stability};

use super::socket::{Listeners, Pipeline, SocketReceiver, check_address};
use super::text_input::{DEFAULT_MAX_LOG_SIZE, Framing, TextInput, host_name_cache};
use crate::Output;
use crate::output::DebugMetrics;
use crate::server::ServerTls;

/// Receives text over TCP and converts each line to a log record.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(required)]
    pub listen_address: String,
    /// Maximum size of a record, at least 64 KiB. Longer records are split.
    #[syntax(default = DEFAULT_MAX_LOG_SIZE)]
    pub max_log_size: ByteSize,
    /// Add the address, port and host name of both ends of the connection as `net.*` attributes.
    pub add_attributes: bool,
    /// Treat all data of a connection as one record.
    pub one_log_per_packet: bool,
    /// Character encoding, such as `utf-16le`. Defaults to `utf-8`. With `nop`, the input is not split.
    pub encoding: String,
    /// TLS settings of the listener. Without this block, connections are not encrypted.
    #[syntax(block)]
    pub tls: Option<ServerTls>,
    /// Splits the input at a pattern instead of at each newline.
    #[syntax(block)]
    pub multiline: Option<Multiline>,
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

impl Arguments {
    fn framing(&self) -> Result<Framing, String> {
        let multiline = self.multiline.as_ref();
        Framing::new(&self.encoding, multiline, self.one_log_per_packet, Trim::default(), self.max_log_size)
    }

    fn validate(&self) -> Result<(), String> {
        check_address("listen_address", &self.listen_address)?;
        self.framing().map(drop)
    }
}

/// The `otelcol.receiver.tcplog` component.
pub struct TcpLog;

impl SocketReceiver for TcpLog {
    const NAME: &'static str = "otelcol.receiver.tcplog";
    const STABILITY: Stability = Stability::Experimental;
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
        let input = TextInput {
            pipeline: pipeline.clone(),
            framing: arguments.framing().map_err(BuildError::new)?,
            host_names: arguments.add_attributes.then(host_name_cache),
            parsing: None,
        };
        input.listen_tcp(&arguments.listen_address, arguments.tls.as_ref(), listeners)
    }
}

#[cfg(test)]
mod tests {
    use model::flow::Capacity;
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use crate::receiver::socket::testing::{accepted_count, format, start, stop, wait_for};

    const MULTILINE: &str = "listen_address = \"127.0.0.1:0\"\nmultiline { line_start_pattern = \"^#\" }";

    #[tokio::test]
    async fn multiline_records_wait_for_capacity_and_end_with_the_connection() {
        let (component, collected) = start::<TcpLog>(MULTILINE);
        collected.queue().set_capacity(Capacity::Full);
        let mut stream = tokio::net::TcpStream::connect(component.addresses()).await.unwrap();
        stream.write_all(b"#1\n a\n#2\n").await.unwrap();
        drop(stream);
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        assert!(collected.take().is_empty());
        collected.queue().set_capacity(Capacity::Available);
        assert_eq!(wait_for(&collected, 2).await, ["0 #1\n a {}", "0 #2 {}"]);
    }

    #[tokio::test]
    async fn held_record_is_forwarded_when_the_sender_is_idle() {
        let (component, collected) = start::<TcpLog>(MULTILINE);
        let mut stream = tokio::net::TcpStream::connect(component.addresses()).await.unwrap();

        stream.write_all(b"#1\n a\n").await.unwrap();
        assert_eq!(wait_for(&collected, 1).await, ["0 #1\n a {}"]);

        stream.write_all(b"#2\n#3").await.unwrap();
        assert_eq!(wait_for(&collected, 1).await, ["0 #2 {}"]);
    }

    #[tokio::test]
    async fn held_record_is_forwarded_at_stop() {
        for capacity in [Capacity::Available, Capacity::Full] {
            let (mut component, collected) = start::<TcpLog>(MULTILINE);
            let mut stream = tokio::net::TcpStream::connect(component.addresses()).await.unwrap();
            stream.write_all(b"#1\n#2\n a").await.unwrap();
            assert_eq!(wait_for(&collected, 1).await, ["0 #1 {}"]);

            collected.queue().set_capacity(capacity);
            stop(&mut component).await;

            // Unlike a real queue, the mock stores nothing while it is full.
            assert_eq!(accepted_count(&component), 2);
            if capacity == Capacity::Available {
                let records: Vec<String> = collected.take().iter().flat_map(format).collect();
                assert_eq!(records, ["0 #2\n a {}"]);
            }
        }
    }
}
