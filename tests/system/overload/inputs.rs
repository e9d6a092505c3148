//! The dimensions of listeners, log files and their queues.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use harness::overload::traffic::{post, random_lines};
use harness::{TIMEOUT, free_port, wait_until};
use otlp::{RequestWriter, ScopeGroupWriter};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::rig::{Rig, Setup};

const RAW_PATH: &str = "/loki/api/v1/raw";
const RETRY_DELAY: Duration = Duration::from_millis(20);

fn log_listener(port: u16, next: &str) -> String {
    format!(
        r#"loki.source.api "load" {{
            http {{
                listen_address = "127.0.0.1"
                listen_port    = {port}
            }}
            labels     = {{"job" = "load"}}
            forward_to = [{next}.load.receiver]
        }}
        "#
    )
}

/// Repeats `send` with increasing numbers until `until` is done.
pub async fn repeat(send: impl AsyncFn(usize), until: impl Future<Output = ()>) {
    let load = async {
        for number in 0..usize::MAX {
            send(number).await;
            sleep(RETRY_DELAY).await;
        }
    };
    tokio::select! {
        () = load => {}
        () = until => {}
    }
}

/// Opens connections until the listener stalls, and then sends `unfinished` on all of them at once.
async fn occupy(port: u16, count: usize, unfinished: &str) -> Vec<TcpStream> {
    let mut connections = Vec::new();
    while connections.len() < count
        && let Ok(Ok(mut stream)) =
            timeout(Duration::from_secs(2), TcpStream::connect(("127.0.0.1", port))).await
    {
        drop(stream.write_all(&unfinished.as_bytes()[..1]).await);
        connections.push(stream);
    }

    // The collector may close a connection, or not read from it.
    for stream in &connections {
        drop(stream.try_write(&unfinished.as_bytes()[1..]));
    }
    connections
}

pub async fn connections(limit_mib: usize) {
    let [http, syslog, statsd, tcp] = [(); 4].map(|()| free_port());
    let config = format!(
        r#"loki.source.syslog "load" {{
            listener {{ address = "127.0.0.1:{syslog}" }}
            forward_to = [loki.write.load.receiver]
        }}
        prometheus.exporter.statsd "load" {{
            listen_tcp = "127.0.0.1:{statsd}"
            listen_udp = ""
        }}
        otelcol.receiver.tcplog "load" {{
            listen_address = "127.0.0.1:{tcp}"
            output {{ logs = [otelcol.exporter.loki.load.input] }}
        }}
        otelcol.exporter.loki "load" {{ forward_to = [loki.write.load.receiver] }}
        "#
    );
    let rig = Rig::start(limit_mib, &(config + &log_listener(http, "loki.write"))).await;
    let head = format!("POST {RAW_PATH} HTTP/1.1\r\nhost: a\r\npadding: ");
    let body = format!("{head}\r\ncontent-length: 100000\r\n\r\n");
    let listeners = [
        (http, &*head),
        (http, &body),
        (syslog, "<13>1 - - - - - - "),
        (statsd, ""),
        (tcp, ""),
        (rig.collector.port(), &head),
    ];

    rig.run(async {
        for (port, start) in listeners {
            let connections = occupy(port, 32 * limit_mib, &format!("{start}{}", "x".repeat(60_000))).await;
            println!("{} connections with {start:?}", connections.len());
            for _ in 0..3 {
                rig.assert_progress().await;
            }
        }
        rig.recover().await;
        assert_eq!(post(http, RAW_PATH, "text/plain", "line").await, Some(204));
    })
    .await;
}

pub async fn request_size(limit_mib: usize) {
    let port = free_port();
    let rig = Rig::start(limit_mib, &log_listener(port, "loki.write")).await;
    let lines = Bytes::from(random_lines(2500).repeat(limit_mib / 4));
    let send = |divisor: usize| post(port, RAW_PATH, "text/plain", lines.slice(..lines.len() / divisor));

    rig.run(async {
        let round = async |number: usize| drop(join_all((0..16).map(|_| send(1 << (number % 6)))).await);
        repeat(round, rig.endure("loki.source.api.load", "memory")).await;

        rig.recover().await;
        rig.wait_until_memory_is_released().await;
        assert_eq!(send(8).await, Some(204));
    })
    .await;
}

pub const FILE_PIPELINE: &str = r#"loki.source.file "load" {
    targets    = [{"__path__" = sys.env("DIR") + "/logs/*"}]
    forward_to = [loki.write.load.receiver]
    file_match { enabled = true }
}"#;

pub async fn files(limit_mib: usize) {
    let rig = Rig::start(limit_mib, FILE_PIPELINE).await;
    let [prepared, logs] = ["prepared", "logs"].map(|name| rig.dir.path().join(name));
    std::fs::create_dir(&prepared).unwrap();
    for number in 0..512 * limit_mib {
        std::fs::write(prepared.join(format!("{number:040}.log")), "line\n").unwrap();
    }

    rig.run(async {
        std::fs::rename(&prepared, &logs).unwrap();
        rig.endure("loki.source.file.load", "memory").await;

        std::fs::remove_dir_all(&logs).unwrap();
        std::fs::create_dir(&logs).unwrap();
        std::fs::write(logs.join("last.log"), "line\n").unwrap();
        rig.recover().await;
    })
    .await;
}

/// The number of tenants of [`push_for_tenants`].
pub const TENANTS_PER_PUSH: usize = 100;

pub fn tenant_pipeline(port: u16) -> String {
    let process = r#"loki.process "load" {
        stage.tenant { label = "tenant" }
        forward_to = [loki.write.load.receiver]
    }"#;
    log_listener(port, "loki.process") + process
}

/// Pushes a line for each of several tenants whose names start with `prefix`. Returns the response status.
pub async fn push_for_tenants(port: u16, prefix: &str) -> Option<u16> {
    let stream = |number| format!(r#"{{"stream":{{"tenant":"{prefix}-{number}"}},"values":[["1","a"]]}}"#);
    let streams: Vec<String> = (0..TENANTS_PER_PUSH).map(stream).collect();

    post(port, "/loki/api/v1/push", "application/json", format!(r#"{{"streams":[{}]}}"#, streams.join(",")))
        .await
}

pub async fn tenants(limit_mib: usize) {
    let port = free_port();
    let rig = Rig::start(limit_mib, &tenant_pipeline(port)).await;
    let send = async |round: usize| {
        push_for_tenants(port, &round.to_string()).await;
    };

    rig.run(async {
        repeat(send, rig.endure("loki.write.load", "memory")).await;
        rig.recover().await;
    })
    .await;
}

pub async fn traces(limit_mib: usize) {
    let port = free_port();
    let config = format!(
        r#"otelcol.receiver.otlp "load" {{
            http {{ endpoint = "127.0.0.1:{port}" }}
            output {{ traces = [otelcol.processor.tail_sampling.load.input] }}
        }}
        otelcol.processor.tail_sampling "load" {{
            num_traces = 50000000
            policy {{
                name = "all"
                type = "always_sample"
            }}
            output {{ traces = [otelcol.exporter.otlphttp.load.input] }}
        }}
        otelcol.exporter.otlphttp "load" {{
            client {{ endpoint = sys.env("DISCARD_URL") }}
        }}"#
    );
    let rig = Rig::start(limit_mib, &config).await;
    let send = async |round: usize| {
        let spans = |scope: &mut ScopeGroupWriter<'_>| {
            for number in 1..=40 * limit_mib {
                let trace_id = [round.to_be_bytes(), number.to_be_bytes()].concat();
                scope.span(|span| span.trace_id(&trace_id));
            }
        };

        let mut request = Vec::new();
        RequestWriter::new(&mut request).resource_group(|group| group.scope_group(spans));
        post(port, "/v1/traces", "application/x-protobuf", request).await;
    };

    rig.run(async {
        repeat(&send, rig.endure("otelcol.processor.tail_sampling.load", "memory")).await;
        rig.recover().await;
    })
    .await;
}

/// The queue is on tmpfs, whose files count towards the limit.
pub async fn backlog_in_memory(limit_mib: usize) {
    const LINES: usize = 2500;

    let port = free_port();
    let volume = tempfile::tempdir_in("/dev/shm").unwrap();
    let config = log_listener(port, "loki.write");
    let setup = Setup { config: &config, storage: Some(volume.path()), ..Setup::default() };
    let rig = Rig::start_with(limit_mib, setup).await;

    let lines = random_lines(LINES);
    let accepted = AtomicUsize::new(0);
    let send = async |_| {
        if post(port, RAW_PATH, "text/plain", lines.clone()).await == Some(204) {
            accepted.fetch_add(LINES, Relaxed);
        }
    };

    rig.run(async {
        rig.receiver_status.store(503, Relaxed);
        repeat(send, rig.endure("loki.write.load", "503")).await;

        rig.receiver_status.store(200, Relaxed);
        wait_until("every accepted line is delivered", TIMEOUT, async || {
            rig.metric("loki_write_sent_entries_total|loki.write.load").await >= accepted.load(Relaxed) as f64
        })
        .await;
        assert_eq!(post(port, RAW_PATH, "text/plain", "line").await, Some(204));
        rig.recover().await;
    })
    .await;
}
