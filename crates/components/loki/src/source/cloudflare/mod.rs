//! `loki.source.cloudflare`: pulls a zone's request logs from the Cloudflare Logpull API
//! (<https://developers.cloudflare.com/logs/logpull/requesting-logs/>).

mod lines;
mod position;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use component::{BuildError, ClassifiedError, Clustering, ErrorKind, Setup};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream};
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use model::Labels;
use net::{Client, ClientOptions, Http2Use, HttpClientConfig, ProxyConfig, ResponseBody};
use parking_lot::Mutex;
use prometheus::IntGauge;
use self_metrics::{AccountEntry, LossCause, items};
use stages::Warning;
use syntax::{Block, Secret};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::lines::{Download, SortedLines};
use self::position::{Position, Progress};
use super::remote::{Batch, Cursor, LogTarget, Remote, RemoteLog};
use crate::LogsReceiver;

const API_URL: &str = "https://api.cloudflare.com/client/v4";
const SECOND: i64 = 1_000_000_000;
/// The API rejects ranges that end less than a minute ago, exceed an hour or are older than seven days.
const MIN_AGE: i64 = 60 * SECOND;
const MAX_RANGE: Duration = Duration::from_secs(3600);
const RETENTION: i64 = 7 * 24 * 3600 * SECOND;
/// The backlog that a failed owner is assumed to have had. A longer replay would delay new lines further
/// under the API's rate limit, and exceed the hour in which Loki accepts out-of-order lines by default.
const FAILOVER_REPLAY: i64 = 30 * 60 * SECOND;
/// The API's limit of concurrent requests per zone.
const MAX_WORKERS: u32 = 5;
/// The delay after a 429 response without `Retry-After`. The API's rate limit is per minute.
const THROTTLE_DELAY: Duration = Duration::from_secs(60);
/// The timeout for the response headers and for each part of the body.
const TIMEOUT: Duration = Duration::from_secs(120);
const MAX_ERROR_BYTES: usize = 64 << 10;

/// The fields that `default`, `minimal`, `extended` and `all` each add to the previous set.
const FIELD_SETS: [&[&str]; 4] = [
    &[
        "ClientIP",
        "ClientRequestHost",
        "ClientRequestMethod",
        "ClientRequestURI",
        "EdgeEndTimestamp",
        "EdgeRequestHost",
        "EdgeResponseBytes",
        "EdgeResponseStatus",
        "EdgeStartTimestamp",
        "RayID",
    ],
    &[
        "CacheCacheStatus",
        "CacheResponseStatus",
        "ClientCountry",
        "ClientRequestPath",
        "ClientRequestProtocol",
        "ClientRequestReferer",
        "ClientRequestUserAgent",
        "ClientSSLProtocol",
        "EdgeColoCode",
        "EdgeRateLimitAction",
        "EdgeRateLimitID",
        "EdgeResponseContentType",
        "SecurityLevel",
        "WAFAction",
        "WAFProfile",
        "WAFRuleID",
        "WAFRuleMessage",
        "ZoneID",
    ],
    &[
        "CacheResponseBytes",
        "ClientASN",
        "ClientIPClass",
        "ClientSSLCipher",
        "EdgePathingOp",
        "EdgePathingSrc",
        "EdgePathingStatus",
        "OriginIP",
        "OriginResponseHTTPExpires",
        "OriginResponseHTTPLastModified",
        "OriginResponseStatus",
        "OriginSSLProtocol",
        "ParentRayID",
        "WorkerCPUTime",
        "WorkerStatus",
        "WorkerSubrequest",
        "WorkerSubrequestCount",
    ],
    &[
        "BotScore",
        "BotScoreSrc",
        "BotTags",
        "CacheTieredFill",
        "ClientDeviceType",
        "ClientRequestBytes",
        "ClientRequestSource",
        "ClientSrcPort",
        "ClientXRequestedWith",
        "EdgeColoID",
        "EdgeResponseCompressionRatio",
        "EdgeServerIP",
        "FirewallMatchesActions",
        "FirewallMatchesRuleIDs",
        "FirewallMatchesSources",
        "OriginResponseBytes",
        "OriginResponseTime",
        "RequestHeaders",
        "ResponseHeaders",
        "WAFFlags",
        "WAFMatchedVar",
    ],
];

syntax::text_enum! {
    /// A set of log fields.
    pub enum FieldsType {
        /// The client address, request line, status, size, timestamps and Ray ID.
        Default = "default",
        /// `default`, plus the user agent, country, cache status and firewall fields.
        Minimal = "minimal",
        /// `minimal`, plus the origin and Workers fields.
        Extended = "extended",
        /// `extended`, plus the bot scores, firewall matches and headers.
        All = "all",
        /// Only `additional_fields`.
        Custom = "custom",
    }
}

/// Pulls the HTTP request logs of a zone from the Cloudflare Logpull API.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// API token with the Logs Read permission for the zone.
    #[syntax(required)]
    pub api_token: Secret,
    /// ID of the Cloudflare zone.
    #[syntax(required)]
    pub zone_id: String,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Base URL of the API. Defaults to `ALLOY_CLOUDFLARE_API_URL`, or else to Cloudflare's public API.
    pub api_url: net::OptionalUrl,
    /// Labels to add to every line.
    pub labels: BTreeMap<String, String>,
    /// Number of concurrent requests that each time range is split into. Values above 5, the API's limit, are
    /// capped.
    #[syntax(default = 3_u32)]
    pub workers: u32,
    /// Length of the time range of each pull. Values above 1 hour, the API's limit, are capped.
    #[syntax(default = Duration::from_secs(60))]
    pub pull_range: Duration,
    /// Set of fields to request.
    #[syntax(default = FieldsType::Default)]
    pub fields_type: FieldsType,
    /// Fields to request in addition to those of `fields_type`.
    pub additional_fields: Vec<String>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.pull_range.is_zero() {
            return Err("pull_range must be a positive duration".to_owned());
        }
        if self.workers == 0 {
            return Err("workers must be at least 1".to_owned());
        }
        crate::labels::check_argument("labels", &self.labels)
    }

    fn fields(&self) -> String {
        let sets = match self.fields_type {
            FieldsType::Custom => 0,
            FieldsType::Default => 1,
            FieldsType::Minimal => 2,
            FieldsType::Extended => 3,
            FieldsType::All => 4,
        };
        let mut fields: BTreeSet<&str> = self.additional_fields.iter().map(String::as_str).collect();
        for set in FIELD_SETS.into_iter().take(sets) {
            fields.extend(set.iter().copied());
        }
        fields.into_iter().collect::<Vec<_>>().join(",")
    }

    fn range_nanos(&self) -> i64 {
        self.pull_range.min(MAX_RANGE).as_nanos() as i64
    }
}

/// The component's state.
pub struct Cloudflare {
    api_url: String,
    data_path: Arc<Path>,
    last_end: IntGauge,
    oversized: Warning,
}

impl Remote for Cloudflare {
    const NAME: &'static str = "loki.source.cloudflare";
    const LINES_METRIC: &'static str = "loki_source_cloudflare_target_entries_total";
    type Arguments = Arguments;
    type RemoteLog = ZoneLog;

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let last_end = setup.metrics().gauge(
            "loki_source_cloudflare_target_last_requested_end_timestamp",
            "End of the last time range that was pulled, in seconds since the epoch.",
        );
        let oversized = setup.metrics().loss_counter(
            "collector_source_cloudflare_oversized_lines_total",
            "Lines that were dropped because they exceed 4 MiB.",
            AccountEntry::lost(items::LOG_ENTRIES, LossCause::Invalid),
        );
        let message = "dropped a line that exceeds 4 MiB; request fewer fields";

        let api_url = super::environment(setup).get("ALLOY_CLOUDFLARE_API_URL");
        Ok(Self {
            api_url: api_url.unwrap_or_else(|| API_URL.to_owned()),
            data_path: setup.data_path().into(),
            last_end: last_end.map_err(BuildError::new)?,
            oversized: Warning::new(oversized.map_err(BuildError::new)?, setup.id(), message),
        })
    }

    fn clustering(_: &Arguments) -> Option<&Clustering> {
        Some(&Clustering { enabled: true })
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn can_reuse_followers(previous: &Arguments, current: &Arguments) -> bool {
        *previous == Arguments { forward_to: previous.forward_to.clone(), ..current.clone() }
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        _: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<ZoneLog>>, ClassifiedError> {
        if arguments.api_token.expose().is_empty() {
            return Err("api_token must not be empty".into());
        }
        let config = HttpClientConfig {
            bearer_token: arguments.api_token.clone(),
            proxy: ProxyConfig::from_environment(),
            ..HttpClientConfig::default()
        };
        // Responses are read one at a time. On a shared HTTP/2 connection, the unread ones would fill the
        // flow control window and block the one that is being read.
        let options = ClientOptions { http2: Http2Use::Never, ..ClientOptions::default() };
        let client = Client::new(&config, options).map_err(net::classified)?;
        let labels: Labels =
            arguments.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let api_url = arguments.api_url.0.as_ref().map_or(self.api_url.as_str(), |url| url.as_written());
        let zone = Zone {
            client,
            url: format!("{}/zones/{}/logs/received", api_url.trim_end_matches('/'), arguments.zone_id),
            fields: arguments.fields(),
            range: arguments.range_nanos(),
            workers: arguments.workers.min(MAX_WORKERS).into(),
            labels: labels.clone(),
            data_path: self.data_path.clone(),
            last_end: self.last_end.clone(),
            oversized: self.oversized.clone(),
            throttled_until: Mutex::new(Instant::now()),
        };
        Ok(vec![LogTarget {
            key: arguments.zone_id.clone(),
            streams: vec![labels],
            log: ZoneLog(Arc::new(zone)),
        }])
    }

    /// Alloy stores the end of the next range.
    fn import_cursor(arguments: &Arguments, key: &str, imported: &HashMap<String, String>) -> Option<Cursor> {
        let end: i64 = imported.get(key)?.parse().ok()?;
        Some(Cursor::from_token(&end.saturating_sub(arguments.range_nanos()).to_string()))
    }
}

/// The request log of a zone.
#[derive(Clone)]
pub struct ZoneLog(Arc<Zone>);

struct Zone {
    client: Client,
    url: String,
    fields: String,
    /// The length of a pull in nanoseconds.
    range: i64,
    workers: i64,
    labels: Labels,
    data_path: Arc<Path>,
    last_end: IntGauge,
    oversized: Warning,
    throttled_until: Mutex<Instant>,
}

/// Returns where to start without a stored position. After a node fails, the cursor has only the time until
/// which that node owned the zone.
fn first_position(from: &Cursor, now: i64, range: i64) -> i64 {
    let since = if from.since() > 0 { from.since().saturating_mul(SECOND) - FAILOVER_REPLAY } else { now };
    since - MIN_AGE - range
}

impl RemoteLog for ZoneLog {
    // `open` sends no request.
    const OPEN_REACHES_SERVER: bool = false;

    // The stream keeps the request in progress, which makes `read` cancel-safe.
    type Open = BoxStream<'static, Result<Batch, ClassifiedError>>;

    async fn open(&mut self, from: &Cursor) -> Result<Option<Self::Open>, ClassifiedError> {
        let throttled_until = *self.0.throttled_until.lock();
        sleep_until(throttled_until).await;

        let stored = Position::parse(&from.token);
        let next = stored.unwrap_or_else(|| Position::at(first_position(from, crate::now(), self.0.range)));
        // Store the initial position, so that no range is skipped if the first requests fail.
        let initial = stored.is_none().then(|| Batch { token: Some(next.token()), ..Batch::default() });

        let pull = Pull { zone: self.0.clone(), next, responses: VecDeque::new(), lines: None };
        let batches = stream::unfold(pull, |mut pull: Pull| async move {
            let batch = pull.next_batch().await;
            Some((batch, pull))
        });
        Ok(Some(stream::iter(initial.map(Ok::<Batch, ClassifiedError>)).chain(batches).boxed()))
    }

    async fn read(open: &mut Self::Open) -> Result<Option<Batch>, ClassifiedError> {
        open.next().await.transpose()
    }
}

/// A response body, or `None` if the logs of the range have expired.
type RangeResponse = Result<Option<ResponseBody>, ClassifiedError>;

impl Zone {
    async fn request(&self, start: i64, end: i64) -> RangeResponse {
        let fields = if self.fields.is_empty() { String::new() } else { format!("&fields={}", self.fields) };
        let request = Request::get(format!("{}?start={start}&end={end}{fields}", self.url))
            .header(header::ACCEPT_ENCODING, "identity")
            .body(Full::default())
            .map_err(|error| format!("{error}; check zone_id and additional_fields"))?;
        let response = timeout(TIMEOUT, self.client.send(request)).await.map_err(|_| timed_out())?;
        let response = response.map_err(net::classified)?;
        let status = response.status();
        if status.is_success() {
            return Ok(Some(response.into_body()));
        }
        if status == StatusCode::TOO_MANY_REQUESTS {
            let value = response.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
            let delay = value.and_then(|value| delivery::retry_after(value, SystemTime::now()));
            *self.throttled_until.lock() = Instant::now() + delay.unwrap_or(THROTTLE_DELAY);
        }
        let body = timeout(TIMEOUT, net::read_body(response, MAX_ERROR_BYTES)).await;
        let body = body.ok().and_then(Result::ok).unwrap_or_default();
        let text: String = String::from_utf8_lossy(&body).trim().chars().take(300).collect();
        if text.contains("too early: logs older than") {
            tracing::warn!(start, end, "skipping a time range whose Cloudflare logs have expired");
            return Ok(None);
        }
        let remedy = match status.as_u16() {
            401 | 403 => "; check that api_token has the Logs Read permission for the zone",
            400 | 404 => "; check zone_id and the fields, and that log retention is enabled for the zone",
            429 => "; lower workers or raise pull_range to send fewer requests",
            _ => "",
        };
        Err(ErrorKind::of_status(status.as_u16()).error(format!("status {status}: {text}{remedy}")))
    }
}

fn timed_out() -> ClassifiedError {
    ErrorKind::Timeout.error(format!("no data from the Logpull API within {TIMEOUT:?}"))
}

/// Runs work that may block on the disk.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ClassifiedError> + Send + 'static,
) -> Result<T, ClassifiedError> {
    attribution::spawn_blocking(work).await.map_err(net::classified)?
}

/// Reads consecutive time ranges. Requests run concurrently, but responses are read in order, so that every
/// batch has a position.
struct Pull {
    zone: Arc<Zone>,
    next: Position,
    /// The unread responses, each with the end of its range.
    responses: VecDeque<(i64, RangeResponse)>,
    /// The lines of the range at `next` and the end of that range, once they are received.
    lines: Option<(i64, SortedLines)>,
}

impl Pull {
    async fn next_batch(&mut self) -> Result<Batch, ClassifiedError> {
        let (end, mut sorted) = match self.lines.take() {
            Some(received) => received,
            None => self.receive_next_range().await?,
        };

        // If the requested fields have changed, the lines have another order and must all be forwarded.
        let fingerprint = sorted.fingerprint();
        let progress = self.next.progress.filter(|progress| progress.fingerprint == fingerprint);
        let first = progress.map_or(0, |progress| progress.lines);
        let (lines, sorted) = run_blocking(move || Ok((sorted.read_batch(first)?, sorted))).await?;

        let forwarded = first + lines.len();
        if forwarded < sorted.count() {
            self.next.progress = Some(Progress { end, lines: forwarded, fingerprint });
            self.lines = Some((end, sorted));
        } else {
            self.next = Position::at(end);
            self.zone.last_end.set(end / SECOND);
        }
        Ok(Batch {
            lines,
            streams: vec![self.zone.labels.clone()],
            token: Some(self.next.token()),
            ..Batch::default()
        })
    }

    /// Receives the whole response for the range at the position. Returns the end of the range and its lines.
    async fn receive_next_range(&mut self) -> Result<(i64, SortedLines), ClassifiedError> {
        let (end, response) = loop {
            match self.responses.pop_front() {
                Some(response) => break response,
                None => self.request_ranges().await,
            }
        };

        let mut download = Download::new(self.zone.data_path.clone(), self.zone.oversized.clone());
        if let Some(mut body) = response? {
            while let Some(frame) = timeout(TIMEOUT, body.frame()).await.map_err(|_| timed_out())? {
                let frame = frame.map_err(|error| {
                    let kind = net::BodyError::interrupted(&error).kind();
                    kind.error(format!("failed to read the response: {error}"))
                })?;
                let Ok(data) = frame.into_data() else { continue };
                download = run_blocking(move || download.append(&data).map(|()| download)).await?;
            }
        }
        Ok((end, run_blocking(move || download.finish()).await?))
    }

    /// Waits until the next pull is available and requests its parts.
    async fn request_ranges(&mut self) {
        let zone = self.zone.clone();
        let oldest = crate::now() - RETENTION;
        if self.next.start < oldest {
            let position = self.next.start;
            tracing::warn!(position, "skipping Cloudflare logs that are older than seven days");
            self.next = Position::at(oldest);
        }

        let start = self.next.start;
        let ends: Vec<i64> = match self.next.progress {
            // The count of forwarded lines applies only to the same range, whatever the settings are now.
            Some(progress) => vec![progress.end],
            None => {
                let wait = start.saturating_add(zone.range + MIN_AGE) - crate::now();
                sleep(Duration::from_nanos(u64::try_from(wait).unwrap_or(0))).await;
                (1..=zone.workers).map(|part| start + zone.range * part / zone.workers).collect()
            }
        };

        let mut requests = Vec::new();
        let mut part_start = start;
        for end in &ends {
            requests.push(zone.request(part_start, *end));
            part_start = *end;
        }

        let responses = join_all(requests).await;
        self.responses = ends.into_iter().zip(responses).collect();
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    fn source(api_url: String) -> Cloudflare {
        let oversized = Warning::new(prometheus::IntCounter::new("a", "a").unwrap(), "x", "oversized");
        let data_path = Path::new("/nowhere").into();
        Cloudflare { api_url, data_path, last_end: IntGauge::new("end", "End.").unwrap(), oversized }
    }

    /// Serves one response per connection, and returns the request heads.
    async fn mock_api(listener: TcpListener, responses: Vec<(u16, impl Into<String>)>) -> Vec<String> {
        let mut heads = Vec::new();
        for (status, body) in responses {
            let body: String = body.into();
            let (mut socket, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while socket.read_line(&mut head).await.unwrap() > 2 {}
            heads.push(head);
            let headers = format!("connection: close\r\nretry-after: 1\r\ncontent-length: {}", body.len());
            let response = format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}");
            socket.write_all(response.as_bytes()).await.unwrap();
        }
        heads
    }

    #[test]
    fn failover_replays_the_possible_backlog() {
        let now = 10_000 * SECOND;
        assert_eq!(first_position(&Cursor::default(), now, 60 * SECOND), 9_880 * SECOND);
        assert_eq!(first_position(&Cursor::at(9_000), now, 60 * SECOND), 7_080 * SECOND);
    }

    #[tokio::test]
    async fn requests_do_not_share_an_http2_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api_url = format!("https://{}", listener.local_addr().unwrap());
        let text = "api_token = \"token\"\nzone_id = \"z\"\nforward_to = []";
        let arguments: Arguments = syntax::decode_str(text, &syntax::Scope::new()).unwrap();
        let mut source = source(api_url);
        let log = source.logs(&arguments, &mut Vec::new()).unwrap().remove(0).log;
        let client_hello = async {
            let mut socket = listener.accept().await.unwrap().0;
            let mut header = [0_u8; 5];
            socket.read_exact(&mut header).await.unwrap();
            let mut record = vec![0_u8; usize::from(u16::from_be_bytes([header[3], header[4]]))];
            socket.read_exact(&mut record).await.unwrap();
            (record, socket)
        };
        let (record, _socket) = tokio::select! {
            hello = client_hello => hello,
            response = log.0.request(0, 1) => panic!("no handshake: {:?}", response.err()),
        };
        let protocols: &[u8] = b"\x02h2\x08http/1.1";
        assert!(!record.windows(protocols.len()).any(|window| window == protocols));
    }

    #[tokio::test]
    async fn throttled_range_is_repeated_and_expired_range_is_skipped() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api_url = format!("http://{}", listener.local_addr().unwrap());
        let responses = vec![
            (429, "rate limited"),
            (200, "{\"EdgeStartTimestamp\":5}\n{\"EdgeStartTimestamp\":6}"),
            (400, "too early: logs older than 168h0m0s are not available"),
        ];
        let api = attribution::spawn(mock_api(listener, responses));
        let text = "api_token = \"token\"\nzone_id = \"z\"\nforward_to = []\nworkers = 1\n\
                    fields_type = \"custom\"\nadditional_fields = [\"B\", \"A\", \"B\"]";
        let arguments: Arguments = syntax::decode_str(text, &syntax::Scope::new()).unwrap();
        let mut source = source(api_url);
        let mut log = source.logs(&arguments, &mut Vec::new()).unwrap().remove(0).log;
        let start = crate::now() - 600 * SECOND;
        let cursor = Cursor::from_token(&start.to_string());

        let mut open = log.open(&cursor).await.unwrap().unwrap();
        assert!(ZoneLog::read(&mut open).await.unwrap_err().message.contains("lower workers"));
        let mut open = log.open(&cursor).await.unwrap().unwrap();
        let (mut times, mut positions) = (Vec::new(), Vec::new());
        while positions.len() < 2 {
            let batch = ZoneLog::read(&mut open).await.unwrap().unwrap();
            times.extend(batch.lines.iter().map(|line| line.time));
            positions.extend(batch.token.map(|token| token.parse::<i64>().unwrap() - start));
        }
        assert_eq!((times, positions), (vec![5, 6], vec![60 * SECOND, 120 * SECOND]));
        let request =
            format!("GET /zones/z/logs/received?start={start}&end={}&fields=A,B ", start + 60 * SECOND);
        for head in &api.await.unwrap()[..2] {
            assert!(head.starts_with(&request) && head.contains("Bearer token"), "{head}");
        }
    }

    /// Returns lines of 1 kB, of which ten share each timestamp.
    fn numbered_lines(count: usize) -> Vec<String> {
        let line = |number| format!(r#"{{"EdgeStartTimestamp":{},"RayID":"{number:01000}"}}"#, number / 10);
        (0..count).map(line).collect()
    }

    /// Reads one batch of a range, restarts with other settings, and reads the rest of the range. Returns
    /// the lines from before and after the restart.
    async fn read_across_restart(bodies: [String; 2]) -> [Vec<String>; 2] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api_url = format!("http://{}", listener.local_addr().unwrap());
        let api = attribution::spawn(mock_api(listener, bodies.map(|body| (200, body)).into()));

        let directory = tempfile::tempdir().unwrap();
        let mut source = Cloudflare { data_path: directory.path().into(), ..source(api_url) };
        let mut log_with = |settings: &str| {
            let text = format!("api_token = \"token\"\nzone_id = \"z\"\nforward_to = []\n{settings}");
            let arguments: Arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
            source.logs(&arguments, &mut Vec::new()).unwrap().remove(0).log
        };
        let start = crate::now() - 600 * SECOND;
        let end = start + 60 * SECOND;

        let cursor = Cursor::from_token(&start.to_string());
        let mut open = log_with("workers = 1").open(&cursor).await.unwrap().unwrap();
        let first = ZoneLog::read(&mut open).await.unwrap().unwrap();

        let mut token = first.token.unwrap();
        let cursor = Cursor::parse(&Cursor::from_token(&token).encode()).unwrap();
        let mut open = log_with("pull_range = \"5s\"").open(&cursor).await.unwrap().unwrap();
        let mut rest = Vec::new();
        while token != Position::at(end).token() {
            let batch = ZoneLog::read(&mut open).await.unwrap().unwrap();
            rest.extend(batch.lines);
            token = batch.token.unwrap();
        }

        for head in api.await.unwrap() {
            assert!(head.contains(&format!("?start={start}&end={end}&")), "{head}");
        }
        [first.lines, rest].map(|lines| lines.into_iter().map(|line| line.text).collect())
    }

    #[tokio::test]
    async fn restart_within_a_reordered_response_forwards_each_line_once() {
        // The larger response needs a temporary file.
        for count in [1000, 5000] {
            let mut lines = numbered_lines(count);
            let ascending = lines.join("\n");
            lines.reverse();

            let [before, after] = read_across_restart([ascending, lines.join("\n")]).await;
            assert!(!before.is_empty() && !after.is_empty());

            let mut forwarded = [before, after].concat();
            forwarded.sort();
            lines.sort();
            assert!(forwarded == lines, "{} of {count} lines were forwarded", forwarded.len());
        }
    }

    #[tokio::test]
    async fn range_with_other_content_is_forwarded_in_full() {
        let body = numbered_lines(1000).join("\n");
        let other_fields = body.replace("RayID", "ZoneID");

        let [_, after] = read_across_restart([body, other_fields]).await;
        assert_eq!(after.len(), 1000);
    }
}
