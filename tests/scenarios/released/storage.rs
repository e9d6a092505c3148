//! The storage directory written by 2fdb45e4 is fully recovered: a queue of each signal, a position in a log
//! file, and the caches of a module and of a remote configuration.
//!
//! The archive holds `data/`, the `config.alloy` that it was written with, and `app.log`. That file has 110
//! lines, of which the first 100 are in the queue already.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use bytes::Bytes;
use loadtest::process::Process;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use testkit::server::{Server, build_response};
use tokio::process::Command;

use crate::support::{TIMEOUT, collector, free_port, get, wait_until};

const SAMPLES: usize = 280;

#[tokio::test(flavor = "multi_thread")]
async fn storage_written_by_2fdb45e4_is_fully_recovered() {
    let directory = tempfile::tempdir().unwrap();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/2fdb45e4-stored.tar.gz");
    let extracted = Command::new("tar").arg("-xzf").arg(archive).current_dir(directory.path()).status().await;
    assert!(extracted.unwrap().success());
    update_inode(directory.path());
    // The sources of the module and of the remote configuration are unavailable.
    let receiver = Server::start(|request| {
        let is_data =
            ["/write", "/loki", "/v1/", "/ingest"].iter().any(|path| request.uri().path().starts_with(path));
        build_response(if is_data { 200 } else { 503 }, "")
    })
    .await;
    let config = directory.path().join("config.alloy");
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, text.replace("RECEIVER", &receiver.address().to_string())).unwrap();
    let api = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(collector());
    command.args(["run", "--stability.level=experimental", "--storage.path=data", "config.alloy"]);
    command.arg(format!("--server.http.listen-addr={api}")).current_dir(directory.path());
    // The cache of `remotecfg` belongs to its URL, so the mock acts as a proxy for that one.
    command.envs(["HTTP_PROXY", "http_proxy"].map(|name| (name, receiver.url(""))));
    command.envs(["NO_PROXY", "no_proxy"].map(|name| (name, "127.0.0.1")));
    let process = Process::spawn("collector", command, &directory.path().join("log")).unwrap();

    let numbered = |word: &'static str, count| (0..count).map(move |number| format!("{word}{number}"));
    let counts = [
        ("file line ", 110),
        ("pushed line ", 30),
        ("span ", 30),
        ("point ", 30),
        ("record ", 30),
        ("profile", 3),
    ];
    let mut expected: Vec<String> =
        counts.into_iter().flat_map(|(word, count)| numbered(word, count)).collect();
    let mut received = ReceivedData::default();
    wait_until("the stored data arrives", TIMEOUT, || {
        receiver.take().iter().for_each(|request| received.add(request));
        std::future::ready(received.samples.len() >= SAMPLES && received.texts.len() >= expected.len())
    })
    .await;
    for (path, cached) in
        [("components/lib.kept.x", "from-the-module"), ("remotecfg/components", "from_the_server")]
    {
        let (_, body) = get(&format!("http://{api}/api/v0/web/{path}")).await;
        assert!(body.contains(cached), "{path}: {body}");
    }
    // The shutdown flushes all queues, so duplicates have arrived after it.
    assert!(process.stop(TIMEOUT).await.unwrap().status.success(), "{}", process.log_tail());
    receiver.take().iter().for_each(|request| received.add(request));
    expected.sort();
    received.texts.sort();
    assert_eq!(received.texts, expected);
    assert_eq!(
        (received.samples.len(), received.samples.iter().collect::<BTreeSet<_>>().len()),
        (SAMPLES, SAMPLES)
    );
}

/// Extraction gave the log file a new inode. Writes it into the positions, in the format of 2fdb45e4, as if
/// the file had stayed in place.
fn update_inode(directory: &Path) {
    let inode = std::fs::metadata(directory.join("app.log")).unwrap().ino();
    let path = directory.join("data/loki.source.file.f/positions.v1");
    let mut text = String::new();
    for line in std::fs::read_to_string(&path).unwrap().lines().filter(|line| !line.is_empty()) {
        let (_checksum, record) = line.split_once(' ').unwrap();
        let record = match record.strip_prefix("0 ").and_then(|rest| rest.split_once(' ')) {
            Some((_inode, rest)) => format!("0 {inode} {rest}"),
            None => record.to_owned(),
        };
        let mut checksum = flate2::Crc::new();
        checksum.update(record.as_bytes());
        text += &format!("\n{:08x} {record}", checksum.sum());
    }
    std::fs::write(path, text + "\n").unwrap();
}

/// What the mock has received.
#[derive(Default)]
struct ReceivedData {
    /// The labels and the encoded sample.
    samples: Vec<(Vec<String>, Vec<u8>)>,
    /// Log lines, the names or bodies of OTLP items, and the names of profiles.
    texts: Vec<String>,
}

impl ReceivedData {
    fn add(&mut self, request: &http::Request<Bytes>) {
        let mut body = request.body().to_vec();
        if request.headers().get("content-encoding").is_some_and(|encoding| encoding == "gzip") {
            body.clear();
            flate2::read::GzDecoder::new(&request.body()[..]).read_to_end(&mut body).unwrap();
        }
        let decompress = || snap::raw::Decoder::new().decompress_vec(&body).unwrap();
        match request.uri().path() {
            "/write" => {
                nested_fields(&decompress(), &[1]).into_iter().for_each(|series| self.add_series(series))
            }
            "/loki" => self.texts.extend(texts(&decompress(), &[1, 2, 2])),
            "/v1/traces" => self.texts.extend(texts(&body, &[1, 2, 2, 5])),
            "/v1/metrics" => self.texts.extend(texts(&body, &[1, 2, 2, 1])),
            "/v1/logs" => self.texts.extend(texts(&body, &[1, 2, 2, 5, 1])),
            "/ingest" => {
                let body = String::from_utf8_lossy(&body);
                let digits =
                    body.split("profile").skip(1).filter_map(|rest| rest.chars().next()?.to_digit(10));
                self.texts.extend(digits.map(|digit| format!("profile{digit}")));
            }
            _ => {}
        }
    }

    fn add_series(&mut self, series: &[u8]) {
        let (names, values) = (texts(series, &[1, 1]), texts(series, &[1, 2]));
        let labels: Vec<String> =
            names.iter().zip(values).map(|(name, value)| format!("{name}={value}")).collect();
        for sample in nested_fields(series, &[2]) {
            // The value of `kept_total` is its label `n`. It is field 1, which is omitted if it is 0.
            let value = sample
                .strip_prefix(&[0x09])
                .map_or(0.0, |rest| f64::from_le_bytes(*rest.first_chunk().unwrap()));
            let is_numbered = labels.iter().any(|label| label == "__name__=kept_total");
            assert!(!is_numbered || labels.contains(&format!("n={value}")), "{labels:?} {value}");
            self.samples.push((labels.clone(), sample.to_vec()));
        }
    }
}

/// The length-delimited fields of a protobuf message at a path of field numbers.
fn nested_fields<'a>(mut message: &'a [u8], path: &[u32]) -> Vec<&'a [u8]> {
    let Some((field_number, rest)) = path.split_first() else { return vec![message] };
    let mut fields = Vec::new();
    while !message.is_empty() {
        let (number, kind) = decode_key(&mut message).unwrap();
        if (number, kind) == (*field_number, WireType::LengthDelimited) {
            let length = decode_varint(&mut message).unwrap() as usize;
            fields.extend(nested_fields(message.split_off(..length).unwrap(), rest));
        } else {
            skip_field(kind, number, &mut message, DecodeContext::default()).unwrap();
        }
    }
    fields
}

fn texts(message: &[u8], path: &[u32]) -> Vec<String> {
    nested_fields(message, path).into_iter().map(|text| String::from_utf8_lossy(text).into_owned()).collect()
}
