//! A baseline program that does the minimum work of any agent: it scrapes each target, decompresses the
//! response, finds the line ends and sends a request of realistic size. It parses no values and encodes
//! nothing after the first responses, and uses one thread with blocking I/O.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use http::Uri;
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

use super::agent::Agent;

/// The first argument that makes this program run as the baseline.
pub const ARGUMENT: &str = "as-floor";
/// The number of steps per interval, the same as in the collector.
const STEPS: usize = 100;
/// Samples per request: the default of `max_samples_per_send`.
const SAMPLES_PER_REQUEST: usize = 2000;

/// Returns this program as an agent to measure.
pub fn agent() -> io::Result<Agent> {
    Ok(Agent {
        name: "floor".to_owned(),
        binary: std::env::current_exe()?,
        config_file: "nothing",
        config: |_| String::new(),
        arguments: |job| {
            let (port, interval) = (job.port.to_string(), job.interval.as_millis().to_string());
            vec![ARGUMENT.to_owned(), port, job.sd_url.clone(), job.write_url.clone(), interval]
        },
        extra_arguments: Vec::new(),
        ready_path: "/",
    })
}

/// Runs until the process is stopped. `arguments` are built by [`agent`].
pub fn run(arguments: &[String]) -> io::Result<()> {
    let [port, sd_url, write_url, interval] = arguments else {
        return Err(io::Error::other("expected four arguments"));
    };
    let step = Duration::from_millis(interval.parse().map_err(io::Error::other)?) / STEPS as u32;
    let mut targets = targets(sd_url)?;
    let mut sink = Connection::open(write_url)?;
    serve_readiness(port)?;
    let mut decompressor = libdeflater::Decompressor::new();
    let (mut body, mut text) = (Vec::new(), vec![0; 64 << 20]);
    let (mut series, mut request, mut pending_samples) = (Vec::new(), Vec::new(), 0);
    let per_step = targets.len().div_ceil(STEPS).max(1);
    let mut next = Instant::now();
    loop {
        let round_start = next;
        for due in targets.chunks_mut(per_step) {
            std::thread::sleep(next.saturating_duration_since(Instant::now()));
            next += step;
            due.iter_mut().try_for_each(|target| target.send("GET", "accept-encoding: gzip", &[]))?;
            for target in due {
                target.receive(&mut body)?;
                let length = decompressor.gzip_decompress(&body, &mut text).map_err(io::Error::other)?;
                let text = &text[..length];
                pending_samples +=
                    memchr::memchr_iter(b'\n', text).filter(|at| text.get(at + 1) != Some(&b'#')).count();
                if request.is_empty() {
                    series.extend(parse_series(text, target.uri.path()));
                    request = compressed_request(&series)?;
                }
                while pending_samples >= SAMPLES_PER_REQUEST && !request.is_empty() {
                    pending_samples -= SAMPLES_PER_REQUEST;
                    sink.send(
                        "POST",
                        "content-encoding: snappy\r\ncontent-type: application/x-protobuf",
                        &request,
                    )?;
                    sink.receive(&mut body)?;
                }
            }
        }
        next = round_start + step * STEPS as u32;
    }
}

fn serve_readiness(port: &str) -> io::Result<()> {
    let (mut client, _) = TcpListener::bind(format!("127.0.0.1:{port}"))?.accept()?;
    let _request = client.read(&mut [0; 1024])?;
    client.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
}

/// Opens a connection to each listed target.
fn targets(sd_url: &str) -> io::Result<Vec<Connection>> {
    let (mut connection, mut body) = (Connection::open(sd_url)?, Vec::new());
    connection.send("GET", "accept: application/json", &[])?;
    connection.receive(&mut body)?;
    let open = |group: &serde_json::Value| {
        let address = group["targets"][0].as_str().unwrap_or_default();
        let path = group["labels"]["__metrics_path__"].as_str().unwrap_or_default();
        Connection::open(&format!("http://{address}{path}"))
    };
    serde_json::from_slice::<Vec<serde_json::Value>>(&body)?.iter().map(open).collect()
}

/// Parses the series of a synthetic target, whose label values contain no commas or spaces.
fn parse_series(text: &[u8], instance: &str) -> Vec<TimeSeries> {
    let series = |line: &str| {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap_or((series, ""));
        let series_labels = labels.split(',').filter_map(|label| label.split_once('='));
        let all_labels =
            [("__name__", name), ("instance", instance), ("job", "probe")].into_iter().chain(series_labels);
        let label =
            |(name, value): (&str, &str)| Label { name: name.into(), value: value.trim_matches('"').into() };
        let samples = vec![Sample { value: value.parse().ok()?, timestamp: 1_800_000_000_000 }];
        Some(TimeSeries { labels: all_labels.map(label).collect(), samples, ..TimeSeries::default() })
    };
    String::from_utf8_lossy(text).lines().filter(|line| !line.starts_with('#')).filter_map(series).collect()
}

/// Builds the compressed request that is sent repeatedly. It is empty until there are enough series.
fn compressed_request(series: &[TimeSeries]) -> io::Result<Vec<u8>> {
    let Some(series) = series.get(..SAMPLES_PER_REQUEST) else { return Ok(Vec::new()) };
    let request = WriteRequest { timeseries: series.to_vec(), ..WriteRequest::default() };
    Ok(snap::raw::Encoder::new().compress_vec(&request.encode_to_vec())?)
}

/// An HTTP/1.1 connection to a server that always sends `Content-Length`.
struct Connection {
    uri: Uri,
    stream: BufReader<TcpStream>,
}

impl Connection {
    fn open(url: &str) -> io::Result<Self> {
        let uri: Uri = url.parse().map_err(io::Error::other)?;
        let stream = TcpStream::connect(uri.authority().map_or("", |authority| authority.as_str()))?;
        stream.set_nodelay(true)?;
        Ok(Self { uri, stream: BufReader::with_capacity(16 << 10, stream) })
    }

    fn send(&mut self, method: &str, headers: &str, body: &[u8]) -> io::Result<()> {
        let (path, length) = (self.uri.path(), body.len());
        let host = self.uri.authority().map_or("", |authority| authority.as_str());
        let head = format!(
            "{method} {path} HTTP/1.1\r\nhost: {host}\r\n{headers}\r\ncontent-length: {length}\r\n\r\n"
        );
        self.stream.get_mut().write_all(&[head.as_bytes(), body].concat())
    }

    fn receive(&mut self, body: &mut Vec<u8>) -> io::Result<()> {
        let (mut line, mut length) = (String::new(), 0);
        while line != "\r\n" {
            line.clear();
            if self.stream.read_line(&mut line)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Some(number) = line.strip_prefix("content-length:") {
                length = number.trim().parse().map_err(io::Error::other)?;
            }
        }
        body.resize(length, 0);
        self.stream.read_exact(body)
    }
}
