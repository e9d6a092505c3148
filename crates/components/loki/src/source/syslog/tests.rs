//! Tests the component over loopback sockets, with an in-memory receiver.

use std::path::Path;

use component::{Services, TransformComponent};
use model::flow::Capacity;
use syntax::{Scope, ToValue as _};
use testkit::{CollectedLines, Line};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};

use super::*;
use crate::LogsReceiver;

struct Fixture {
    syslog: Syslog,
    lines: CollectedLines,
    setup: Setup,
}

fn arguments(lines: &CollectedLines, extra_arguments: &str) -> Arguments {
    let receiver = LogsReceiver::new("to");
    receiver.fill(lines.clone());
    let scope = Scope::new().with("to", vec![receiver.to_value()].to_value());
    syntax::decode_str(&format!("forward_to = to\n{extra_arguments}"), &scope).unwrap()
}

impl Fixture {
    fn new(extra_arguments: &str) -> Self {
        let lines = CollectedLines::default();
        let setup = Setup::detached("loki.source.syslog.x", Path::new("/nowhere"), Services::default());
        let (syslog, _) = Syslog::build(arguments(&lines, extra_arguments), &setup).unwrap();
        Self { syslog, lines, setup }
    }

    async fn lines(&self, count: usize) -> Vec<Line> {
        let wait = async {
            while self.lines.len() < count {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), wait).await.expect("the lines should arrive");
        self.lines.take()
    }
}

const TCP_AND_UDP: &str = "listener {\naddress = \"127.0.0.1:0\"\nlabels = {a = \"b\"}\nuse_incoming_timestamp = true\n}\n\
                    listener {\naddress = \"127.0.0.1:0\"\nprotocol = \"udp\"\n}";

#[tokio::test]
async fn messages_arrive_over_tcp_and_udp() {
    let mut fixture = Fixture::new(TCP_AND_UDP);
    let [tcp, udp] = [0, 1].map(|index: usize| fixture.syslog.listeners[index].address);
    let mut stream = TcpStream::connect(tcp).await.unwrap();
    stream
        .write_all(b"<13>1 2026-01-02T03:04:05Z h app - - - one\n28 <13>Jan  1 00:00:00 h x: two\n")
        .await
        .unwrap();
    let lines = fixture.lines(2).await;
    assert_eq!(
        (&*lines[0].text, &*lines[0].labels, lines[0].time),
        ("one", r#"{a="b"}"#, 1_767_323_045_000_000_000)
    );
    UdpSocket::bind("127.0.0.1:0").await.unwrap().send_to(b"<13>1 - - - - - - three\n", udp).await.unwrap();
    assert_eq!(fixture.lines(1).await[0].text, "three");
    // The connection survives an update, and a listener that fails to bind leaves the old ones running.
    let with_third = format!("{TCP_AND_UDP}\nlistener {{\naddress = \"203.0.113.1:5\"\n}}");
    let error =
        fixture.syslog.update(arguments(&fixture.lines, &with_third), &fixture.setup).await.unwrap_err();
    assert!(error.message.contains("failed to listen on 203.0.113.1:5"), "{error}");
    stream.write_all(b"<13>1 - - - - - - four").await.unwrap();
    stream.shutdown().await.unwrap();
    assert_eq!(fixture.lines(1).await[0].text, "four");
}

#[tokio::test]
async fn max_message_length_drops_tcp_messages_and_truncates_datagrams() {
    let fixture = Fixture::new(&TCP_AND_UDP.replace("address =", "max_message_length = 21\naddress ="));
    let [tcp, udp] = [0, 1].map(|index: usize| fixture.syslog.listeners[index].address);
    let mut stream = TcpStream::connect(tcp).await.unwrap();
    stream.write_all(b"22 <13>1 - - - - - - long21 <13>1 - - - - - - one").await.unwrap();
    assert_eq!(fixture.lines(1).await[0].text, "one");
    UdpSocket::bind("127.0.0.1:0").await.unwrap().send_to(b"<13>1 - - - - - - twofold", udp).await.unwrap();
    assert_eq!(fixture.lines(1).await[0].text, "two");
}

#[tokio::test]
async fn unterminated_message_is_forwarded_at_stop() {
    let mut fixture = Fixture::new("listener {\naddress = \"127.0.0.1:0\"\n}");
    let mut stream = TcpStream::connect(fixture.syslog.listeners[0].address).await.unwrap();
    stream.write_all(b"<13>1 - - - - - - one\n<13>1 - - - - - - two").await.unwrap();
    assert_eq!(fixture.lines(1).await[0].text, "one");

    fixture.syslog.listeners.remove(0).stop().await;

    let texts: Vec<String> = fixture.lines.take().into_iter().map(|line| line.text).collect();
    assert_eq!(texts, ["two"]);
}

#[tokio::test]
async fn zero_idle_timeout_keeps_connections_open() {
    let fixture = Fixture::new("listener {\naddress = \"127.0.0.1:0\"\nidle_timeout = \"0s\"\n}");
    let mut stream = TcpStream::connect(fixture.syslog.listeners[0].address).await.unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    stream.write_all(b"<13>1 - - - - - - late\n").await.unwrap();
    assert_eq!(fixture.lines(1).await[0].text, "late");
}

#[tokio::test]
async fn relabel_rules_see_message_and_sender_labels() {
    let mut fixture = Fixture::new("listener {\naddress = \"127.0.0.1:0\"\nlabel_structured_data = true\n}");
    let rule = |source: &str, target: &str| component::RuleBlock {
        source_labels: vec![source.to_owned()],
        target_label: target.to_owned(),
        ..syntax::decode_str("target_label = \"x\"", &Scope::new()).unwrap()
    };
    let rules = [
        rule("__syslog_message_severity", "level"),
        rule("__syslog_connection_ip_address", "from"),
        rule("__syslog_message_sd_x_1_y", "y"),
    ];
    let rules = component::RelabelRules::new(Arc::new(component::RuleBlock::compile(&rules).unwrap()));
    let new = Arguments { relabel_rules: Some(rules), ..fixture.syslog.arguments.clone() };
    fixture.syslog.update(new, &fixture.setup).await.unwrap();
    let mut stream = TcpStream::connect(fixture.syslog.listeners[0].address).await.unwrap();
    stream
        .write_all(b"<11>1 - - - - - [x@1 y=\"z\"] text\n<11>1 - - - - - -\n<11>1 - - - - - - last\n")
        .await
        .unwrap();
    let lines = fixture.lines(2).await;
    assert_eq!(lines[0].labels, r#"{from="127.0.0.1", level="error", y="z"}"#);
    assert_eq!((lines.len(), fixture.syslog.processor.empty.get()), (2, 1));
}

impl Fixture {
    /// Puts a `loki.process` with these stages between the listeners and the lines.
    fn process(&self, stages: &str) -> TransformComponent<stages::Process> {
        let scope = Scope::new().with("to", self.syslog.arguments.forward_to.to_value());
        let arguments = syntax::decode_str(&format!("forward_to = to\n{stages}"), &scope).unwrap();
        let (process, exports) =
            TransformComponent::<stages::Process>::build(arguments, &self.setup).unwrap();
        let outputs = Fanout::new(vec![exports.receiver], &self.setup).unwrap();
        self.syslog.processor.outputs.store(Arc::new(outputs));
        process
    }

    async fn metric(&self, line: &str) {
        testkit::until(line, || self.setup.metrics().text().lines().any(|candidate| candidate == line)).await;
    }
}

#[tokio::test]
async fn datagrams_above_a_rate_limit_are_delayed_not_dropped() {
    let fixture = Fixture::new(TCP_AND_UDP);
    let _process = fixture.process("stage.limit {\nrate = 0.001\nburst = 2\n}");
    let sender = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for sent in 1..=10 {
        sender.send_to(b"<13>1 - - - - - - x", fixture.syslog.listeners[1].address).await.unwrap();
        fixture.metric(&format!("loki_source_syslog_entries_total {sent}")).await;
    }
    assert_eq!(fixture.lines.len(), 2);
    fixture.syslog.processor.outputs.load().flush_all(());
    assert_eq!(fixture.lines.len(), 10, "a stopping source flushes the delayed lines");
}

#[tokio::test]
async fn backpressure_drops_datagrams_and_pauses_connections() {
    let fixture = Fixture::new(TCP_AND_UDP);
    let [tcp, udp] = [0, 1].map(|index: usize| fixture.syslog.listeners[index].address);
    fixture.lines.queue().set_capacity(Capacity::Full);
    let mut stream = TcpStream::connect(tcp).await.unwrap();
    stream.write_all(b"<13>1 - - - - - - waits\n").await.unwrap();
    UdpSocket::bind("127.0.0.1:0").await.unwrap().send_to(b"<13>1 - - - - - - x", udp).await.unwrap();
    fixture.metric("collector_source_syslog_dropped_datagrams_total 1").await;
    fixture.lines.queue().set_capacity(Capacity::Available);
    assert_eq!(fixture.lines(1).await[0].text, "waits");
}

#[tokio::test]
async fn oversized_messages_and_structured_data_are_counted() {
    let fixture = Fixture::new("listener {\naddress = \"127.0.0.1:0\"\nlabel_structured_data = true\n}");
    let rules = component::RelabelRules::new(Arc::new(component::RuleBlock::compile(&[]).unwrap()));
    fixture.syslog.processor.rules.store(Arc::new(Some(rules)));
    let mut stream = TcpStream::connect(fixture.syslog.listeners[0].address).await.unwrap();
    let parameters: String = (0..100).map(|number| format!(" p{number}=\"v\"")).collect();
    let message = format!("<13>1 - - - - - [{}{parameters}] text\n", "i".repeat(10_000));
    stream.write_all(message.as_bytes()).await.unwrap();
    assert_eq!(fixture.lines(1).await[0].text, "text");
    fixture.metric("collector_source_syslog_limit_reached_total{limit=\"structured_data\"} 1").await;
    stream.write_all(&vec![b'x'; syslog::framing::MAX_MESSAGE + 1]).await.unwrap();
    fixture.metric("collector_source_syslog_limit_reached_total{limit=\"message_size\"} 1").await;
}
