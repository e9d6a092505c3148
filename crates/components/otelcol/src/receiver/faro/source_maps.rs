//! Resolves stack frames in bundled JavaScript to their original source locations
//! (<https://tc39.es/ecma426/>).
//!
//! Source maps are read from disk or downloaded, and then cached.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use component::{BuildError, ClassifiedError, Setup};
use http::{Method, Request, Response, Uri};
use net::{Client, ClientOptions, HttpClientConfig, ResponseBody};
use parking_lot::Mutex;
use prometheus::{GaugeVec, IntCounterVec};
use sourcemap::SourceMap;
use syntax::Block;
use url::Url;

use super::payload::{Exception, Frame};

/// The maximum number of cache entries, including failed lookups. Clients control the keys.
const MAX_CACHED: usize = 500;
/// The maximum total file size of the cached maps.
const MAX_CACHED_BYTES: usize = 256 << 20;
/// The maximum number of `origin` label values. Clients control these too.
const MAX_ORIGINS: usize = 1000;
/// The maximum size of one map. Maps of large applications are about 30 MB.
const MAX_BYTES: u64 = 100 << 20;
/// The maximum number of requests of one download, as in Go.
const MAX_REQUESTS: usize = 10;

/// How source maps are found. They translate the stack traces of exceptions to the original source code.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SourceMapsConfig {
    /// Download the script of a stack frame and the source map that it references.
    #[syntax(default = true)]
    pub download: bool,
    /// Origins that downloads are allowed from, such as `https://example.com`, where `*` matches any text.
    /// Clients control the script URLs, so list only your own servers if untrusted clients can reach this
    /// receiver.
    #[syntax(default = vec!["*".to_owned()])]
    pub download_from_origins: Vec<String>,
    /// Timeout of each download.
    #[syntax(default = Duration::from_secs(1))]
    pub download_timeout: Duration,
    /// Settings of the source map cache.
    #[syntax(block)]
    pub cache: Cache,
    /// A directory or base URL that holds source maps. Repeat the block for more locations. Locations are
    /// tried before `download`.
    #[syntax(block)]
    pub location: Vec<Location>,
}

/// Settings of the source map cache.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Cache {
    /// How long an unused source map stays cached. By default there is no time limit.
    #[syntax(default = Duration::MAX)]
    pub ttl: Duration,
    /// How long a failed lookup is cached before it is retried.
    #[syntax(default = Duration::from_secs(3600))]
    pub error_cleanup_interval: Duration,
    /// Has no effect: the cache is cleaned once a minute.
    #[syntax(default = Duration::from_secs(30), ignored)]
    pub cleanup_check_interval: Duration,
}

/// A directory or base URL that holds source maps. Repeat the block for more locations. Locations are tried
/// before `download`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Location {
    /// Directory or base URL of the maps. `{{ .Release }}` is replaced by the application's release.
    #[syntax(required)]
    pub path: String,
    /// URL prefix of the scripts whose maps are in this location. The rest of the URL, plus `.map`, is
    /// appended to `path`.
    #[syntax(required)]
    pub minified_path_prefix: String,
}

impl SourceMapsConfig {
    pub(super) fn check(&self) -> Result<(), String> {
        match self.location.iter().find(|location| location.path_for("").contains("{{")) {
            Some(location) => Err(format!(
                "location path {:?} contains a template other than {{{{ .Release }}}}",
                location.path
            )),
            None => Ok(()),
        }
    }
}

impl Location {
    /// Returns the path for a release. The release is sanitized to prevent path traversal.
    fn path_for(&self, release: &str) -> String {
        let release = release.replace(['/', '\\'], "");
        let release = release.trim_start_matches('.');
        ["{{ .Release }}", "{{.Release}}"]
            .iter()
            .fold(self.path.clone(), |path, name| path.replace(name, release))
    }

    /// Returns the part of a script's URL after the prefix, if the prefix matches.
    fn strip_prefix<'a>(&self, script: &'a str) -> Option<&'a str> {
        let script = script.split('?').next().unwrap_or_default();
        script
            .strip_prefix(&self.minified_path_prefix)
            .filter(|rest| !rest.is_empty() && !rest.ends_with('/'))
    }
}

type LoadedMap = Option<(Arc<SourceMap>, Option<Url>)>;
/// The cache, keyed by script URL and release.
type MapCache = HashMap<(String, String), CacheEntry>;

/// A cache entry: a source map or a failed lookup.
struct CacheEntry {
    loaded: LoadedMap,
    bytes: usize,
    last_used: Instant,
}

/// Loads and caches source maps.
pub(super) struct SourceMaps {
    client: Client,
    cache: Mutex<MapCache>,
    origins: Mutex<HashSet<String>>,
    sizes: GaugeVec,
    downloads: IntCounterVec,
    reads: IntCounterVec,
}

impl SourceMaps {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        let metrics = setup.metrics();
        let sizes = "number of items in source map cache, per origin";
        let sizes = metrics.gauges("faro_receiver_sourcemap_cache_size", sizes, &["origin"]);
        let downloads = "downloads by the source map service";
        let downloads = metrics.counters(
            "faro_receiver_sourcemap_downloads_total",
            downloads,
            &["origin", "http_status"],
        );
        let reads = "source map file reads from file system, by origin and status";
        let reads =
            metrics.counters("faro_receiver_sourcemap_file_reads_total", reads, &["origin", "status"]);
        Ok(Self {
            client: download_client().map_err(BuildError::new)?,
            cache: Mutex::default(),
            origins: Mutex::default(),
            sizes: sizes.map_err(BuildError::new)?,
            downloads: downloads.map_err(BuildError::new)?,
            reads: reads.map_err(BuildError::new)?,
        })
    }

    /// Rewrites the frames of an exception to their original source locations, where a map is available.
    ///
    /// Subtracts the size of each frame from `budget` and stops when it reaches 0, because a few bytes in a
    /// frame can refer to a long name in a source map.
    pub async fn resolve(
        &self,
        config: &SourceMapsConfig,
        exception: &mut Exception,
        release: &str,
        budget: &mut usize,
    ) {
        for frame in exception.stacktrace.iter_mut().flat_map(|stack| &mut stack.frames) {
            if *budget == 0 {
                return;
            }
            if let Some((map, url)) = self.find(config, &frame.filename, release).await {
                resolve(&map, url.as_ref(), frame);
            }
            // The release is part of the cache key of each frame.
            *budget = budget.saturating_sub(release.len() + frame.function.len() + frame.filename.len());
        }
    }

    async fn find(&self, config: &SourceMapsConfig, script: &str, release: &str) -> LoadedMap {
        let key = (script.to_owned(), release.to_owned());
        if let Some(entry) = self.cache.lock().get_mut(&key) {
            if entry.loaded.is_some() {
                entry.last_used = Instant::now();
            }
            return entry.loaded.clone();
        }
        let read = self.read(config, script, release).await;
        let bytes = read.as_ref().map_or(0, |(bytes, _)| bytes.len());
        let loaded = match read {
            // Parsing a large map would block the runtime.
            Some((bytes, url)) => attribution::spawn_blocking(move || {
                let map = SourceMap::from_slice(&bytes).inspect_err(|error| {
                    tracing::debug!(%error, "failed to parse a source map");
                });
                Some((Arc::new(map.ok()?), url))
            })
            .await
            .unwrap_or_default(),
            None => None,
        };
        let mut cache = self.cache.lock();
        let max_bytes = MAX_CACHED_BYTES.min(memory::budget().share(8));
        while cache.len() >= MAX_CACHED
            || cache.values().map(|entry| entry.bytes).sum::<usize>() + bytes > max_bytes
        {
            let oldest = cache.iter().min_by_key(|(_, entry)| entry.last_used).map(|(key, _)| key.clone());
            let Some(oldest) = oldest else { break };
            cache.remove(&oldest);
        }
        cache.insert(key, CacheEntry { loaded: loaded.clone(), bytes, last_used: Instant::now() });
        self.update_size_metric(&cache);
        loaded
    }

    /// Returns the value of the `origin` metric label for a URL.
    fn origin(&self, url: &str) -> String {
        let origin = origin(url);
        let mut origins = self.origins.lock();
        if origins.contains(&origin) {
            return origin;
        }
        if origins.len() >= MAX_ORIGINS {
            return "other".to_owned();
        }
        origins.insert(origin.clone());
        origin
    }

    fn update_size_metric(&self, cache: &MapCache) {
        self.sizes.reset();
        for ((script, _), _) in cache.iter().filter(|(_, entry)| entry.loaded.is_some()) {
            self.sizes.with_label_values(&[&*self.origin(script)]).inc();
        }
    }

    pub fn evict_expired(&self, config: &SourceMapsConfig) {
        let mut cache = self.cache.lock();
        cache.retain(|_, entry| {
            let Cache { ttl, error_cleanup_interval, .. } = config.cache;
            let max_age = if entry.loaded.is_some() { ttl } else { error_cleanup_interval };
            entry.last_used.elapsed() < max_age
        });
        self.update_size_metric(&cache);
    }

    /// Loads a script's source map. Also returns the URL that its source paths are relative to.
    async fn read(
        &self,
        config: &SourceMapsConfig,
        script: &str,
        release: &str,
    ) -> Option<(Vec<u8>, Option<Url>)> {
        let candidates = config
            .location
            .iter()
            .filter_map(|location| Some((location.path_for(release), location.strip_prefix(script)?)));
        let (remote, files): (Vec<_>, Vec<_>) = candidates.partition(|(path, _)| is_url(path));
        for (dir, rest) in files {
            if let Some(bytes) = self.read_file(&dir, rest, script).await {
                return Some((bytes, script.parse().ok()));
            }
        }
        for (base, rest) in remote {
            let url = format!("{}/{}.map", base.trim_end_matches('/'), rest.trim_start_matches('/'));

            // The user has chosen this server, so it may redirect anywhere, such as to object storage.
            if let Some(bytes) = self.fetch(&url, &["*".to_owned()], config.download_timeout).await {
                return Some((bytes, script.parse().ok()));
            }
        }
        if config.download && is_url(script) && is_allowed_origin(script, &config.download_from_origins) {
            return self.download_referenced(script, config).await;
        }
        None
    }

    async fn read_file(&self, dir: &str, rest: &str, script: &str) -> Option<Vec<u8>> {
        // Drop path segments that could leave the directory, because the client controls the script URL.
        let parts = rest.split('/').filter(|part| !matches!(*part, "" | "." | "..") && !part.contains('\\'));
        let path = parts.fold(PathBuf::from(dir), |path, part| path.join(part));
        let read = tokio::fs::read(format!("{}.map", path.display())).await;
        let status = match &read {
            Ok(_) => "ok",
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => "not_found",
            Err(_) => "error",
        };
        self.reads.with_label_values(&[&*self.origin(script), status]).inc();
        read.ok()
    }

    /// Downloads a script and loads the source map that its last line references.
    async fn download_referenced(
        &self,
        script: &str,
        config: &SourceMapsConfig,
    ) -> Option<(Vec<u8>, Option<Url>)> {
        let origins = &config.download_from_origins;
        let content = self.fetch(script, origins, config.download_timeout).await?;
        let content = String::from_utf8_lossy(&content);
        let last_line = content.trim_end().lines().next_back()?;
        let (_, name) =
            last_line.rsplit_once("sourceMappingURL=").or_else(|| last_line.rsplit_once("sourceURL="))?;
        if let Some(inline) = name.strip_prefix("data:") {
            let (_, data) = inline.split_once("base64,")?;
            return Some((BASE64_STANDARD.decode(data).ok()?, script.parse().ok()));
        }
        let url = script.parse::<Url>().ok()?.join(name.trim()).ok()?;
        // The referenced URL is subject to the same origin check as the script.
        if !is_allowed_origin(url.as_str(), origins) {
            return None;
        }
        Some((self.fetch(url.as_str(), origins, config.download_timeout).await?, Some(url)))
    }

    async fn fetch(&self, url: &str, origins: &[String], timeout: Duration) -> Option<Vec<u8>> {
        let download = async {
            let response = get_within_origins(&self.client, url, origins).await?;
            let status = response.status();
            let body = net::read_body(response, MAX_BYTES as usize).await.map_err(net::classified)?;
            Ok::<_, ClassifiedError>((status, body))
        };
        let result = tokio::time::timeout(timeout, download).await;
        let result = result.unwrap_or_else(|_| Err("download_timeout exceeded".into()));

        let status = result.as_ref().map_or("?", |(status, _)| status.as_str());
        self.downloads.with_label_values(&[&*self.origin(url), status]).inc();

        let (status, body) =
            result.inspect_err(|error| tracing::debug!(%error, "failed to download a source map")).ok()?;
        status.is_success().then(|| body.to_vec())
    }
}

/// Returns a client that leaves redirects to [`get_within_origins`].
fn download_client() -> Result<Client, net::ConfigError> {
    let config = HttpClientConfig { follow_redirects: false, ..HttpClientConfig::default() };

    Client::new(&config, ClientOptions::default())
}

/// Follows only redirects to allowed origins. Otherwise an open redirect would let clients reach any server.
async fn get_within_origins(
    client: &Client,
    url: &str,
    origins: &[String],
) -> Result<Response<ResponseBody>, ClassifiedError> {
    let mut uri: Uri = url.parse().map_err(|_| "the URL is invalid")?;

    for _ in 0..MAX_REQUESTS {
        let mut request = Request::default();
        *request.uri_mut() = uri.clone();
        let response = client.send(request).await?;

        match net::probe::redirect(&response, &uri, &Method::GET)? {
            None => return Ok(response),
            Some(next) if is_allowed_origin(&next.uri.to_string(), origins) => uri = next.uri,
            Some(_) => return Err("a redirect leaves download_from_origins".into()),
        }
    }
    Err("too many redirects".into())
}

fn is_url(text: &str) -> bool {
    text.starts_with("http://") || text.starts_with("https://")
}

/// Returns whether a URL matches one of the origin patterns. A pattern may end with a path prefix.
fn is_allowed_origin(url: &str, patterns: &[String]) -> bool {
    let Ok(parsed) = url.parse::<Url>() else { return false };
    patterns.iter().any(|pattern| {
        let host = pattern.find("://").map_or(0, |at| at + 3);
        let (origin_pattern, path) =
            pattern.split_at(pattern[host..].find('/').map_or(pattern.len(), |at| host + at));
        super::super::cors::matches(&origin_pattern.to_lowercase(), &origin(url))
            && parsed.path().starts_with(path)
    })
}

fn origin(url: &str) -> String {
    match url.parse::<Url>() {
        Ok(url) if url.has_host() => url.origin().ascii_serialization(),
        _ => "?".to_owned(),
    }
}

/// Maps one frame to its source location. Line numbers start at 1 in browsers and at 0 in source maps.
fn resolve(map: &SourceMap, url: Option<&Url>, frame: &mut Frame) {
    let Ok(line) = u32::try_from(frame.lineno.saturating_sub(1)) else { return };
    let Ok(column) = u32::try_from(frame.colno) else { return };
    // The lookup returns the nearest preceding token, even for a line beyond the end of the script.
    let last = map.get_token((map.get_token_count() as usize).saturating_sub(1));
    if last.is_none_or(|last| last.get_dst_line() < line) {
        return;
    }
    let token = map.lookup_token(line, column);
    let Some((token, source)) = token.and_then(|token| Some((token, token.get_source()?))) else { return };
    let is_absolute = source.starts_with('/') || source.contains("://");
    let joined = url.filter(|_| !is_absolute).and_then(|url| {
        let mut joined = url.join(source).ok()?;
        // The source inherits the query of the map's URL, as in Alloy.
        if joined.query().is_none() {
            joined.set_query(url.query());
        }
        Some(joined)
    });
    *frame = Frame {
        function: token.get_name().unwrap_or("?").to_owned(),
        filename: joined.map_or_else(|| source.to_owned(), String::from),
        lineno: i64::from(token.get_src_line()) + 1,
        colno: i64::from(token.get_src_col()),
        ..Frame::default()
    };
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;

    #[tokio::test]
    async fn redirect_is_followed_only_to_an_allowed_origin() {
        let other = Server::start(|_| build_response(200, "")).await;
        let location = other.url("/app.js");
        let site = Server::start(move |_| {
            Response::builder().status(302).header("location", &location).body(Default::default()).unwrap()
        })
        .await;
        let client = download_client().unwrap();

        for (origins, is_followed) in [(vec![site.url("")], false), (vec![site.url(""), other.url("")], true)]
        {
            let result = get_within_origins(&client, &site.url("/app.js"), &origins).await;

            assert_eq!(result.is_ok(), is_followed);
            assert_eq!(other.take().len(), usize::from(is_followed));
        }
    }

    #[test]
    fn maps_are_fetched_only_from_allowed_origins() {
        for (pattern, url, expected) in [
            ("*", "http://a/x.js", true),
            ("https://*.example.com", "https://cdn.example.com/x.js", true),
            ("https://*.example.com", "https://evil.net/x.example.com/", false),
            ("https://example.com", "https://example.com.evil.net/x.js", false),
            ("https://Example.com/assets/", "https://example.com/assets/x.js", true),
            ("https://example.com/assets/", "https://example.com/x.js", false),
        ] {
            assert_eq!(is_allowed_origin(url, &[pattern.to_owned()]), expected, "{pattern} {url}");
        }
    }
}
