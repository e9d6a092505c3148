//! Loads strategies from the configured source. A request triggers the reload once the cached data is stale.

use std::collections::HashMap;
use std::io::Read as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{ClassifiedError, ErrorKind};
use http::{HeaderMap, HeaderValue, Request, header};
use http_body_util::{BodyExt as _, Full};
use net::{Client, ClientOptions, Http2Use, HttpClientConfig, ProxyConfig};
use parking_lot::Mutex;
use prost::Message as _;

use super::strategy::{Parameters, Strategies, Strategy};
use super::{GRPC_METHOD, Source, unframe};
use crate::exporter::otlp::Client as RemoteArguments;

const TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a document, of a remote response, and of all cached responses together.
const MAX_BYTES: usize = 4 << 20;
/// The estimated size of a cached response in addition to its name and encoded strategy.
const ENTRY_BYTES: usize = 256;

/// Provides the strategy of each service.
pub(super) struct Provider {
    source: Source,
    remote: Option<Result<Remote, ClassifiedError>>,
    cache: Mutex<Cache>,
}

struct Cache {
    refreshed: Instant,
    /// The last valid document.
    document: Option<Arc<Strategies>>,
    responses: HashMap<String, Strategy>,
    response_bytes: usize,
    error: Option<ClassifiedError>,
}

fn is_url(file: &str) -> bool {
    file.starts_with("http://") || file.starts_with("https://")
}

fn read_file(path: &str) -> Result<Strategies, ClassifiedError> {
    let mut json = Vec::new();
    let read =
        std::fs::File::open(path).and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_end(&mut json));
    if read.map_err(|error| net::classified(error).context(format_args!("cannot read {path}")))? > MAX_BYTES {
        return Err(format!("{path} is larger than 4 MiB").into());
    }
    Strategies::parse(&json).map_err(|error| format!("{path}: {error}").into())
}

async fn download(url: &str) -> Result<Strategies, ClassifiedError> {
    let config = HttpClientConfig { proxy: ProxyConfig::from_environment(), ..HttpClientConfig::default() };
    let client = Client::new(&config, ClientOptions::default()).map_err(net::classified)?;
    let request = Request::get(url).body(Full::default()).map_err(|error| error.to_string())?;
    let response = client.fetch(request, TIMEOUT).await.map_err(net::classified)?;
    if response.body.len() > MAX_BYTES {
        return Err("the document is larger than 4 MiB".into());
    }
    Ok(Strategies::parse(&response.body)?)
}

impl Provider {
    pub fn new(source: &Source) -> Self {
        let cache = Cache {
            refreshed: Instant::now(),
            document: None,
            responses: HashMap::new(),
            response_bytes: 0,
            error: None,
        };
        let remote = source.remote.as_ref().map(Remote::new);
        let provider = Self { source: source.clone(), remote, cache: Mutex::new(cache) };
        if !source.content.is_empty() {
            provider.store(Strategies::parse(source.content.as_bytes()).map_err(Into::into));
        } else if !source.file.is_empty() && !is_url(&source.file) {
            provider.store(read_file(&source.file));
        }
        provider
    }

    /// Returns the error of the last load, if it failed.
    pub fn problem(&self) -> Option<ClassifiedError> {
        let error = self.cache.lock().error.clone()?;
        Some(
            error
                .kind
                .error(format!("failed to load the sampling strategies: {error}; check the source block")),
        )
    }

    fn store(&self, loaded: Result<Strategies, ClassifiedError>) {
        let mut cache = self.cache.lock();
        cache.error = loaded.as_ref().err().cloned();
        if let Ok(document) = loaded {
            cache.document = Some(Arc::new(document));
        }
    }

    /// Clears stale responses, and returns whether the document needs to be loaded.
    fn expire(&self) -> bool {
        let (mut cache, interval) = (self.cache.lock(), self.source.reload_interval);
        let is_stale = !interval.is_zero() && cache.refreshed.elapsed() >= interval;
        if is_stale {
            cache.refreshed = Instant::now();
            cache.responses.clear();
            cache.response_bytes = 0;
        }
        !self.source.file.is_empty() && (is_stale || cache.document.is_none())
    }

    pub async fn strategy(&self, service: &str) -> Result<Strategy, String> {
        if self.expire() {
            let file = self.source.file.clone();
            let loaded = if is_url(&file) {
                download(&file).await
            } else {
                let read = attribution::spawn_blocking(move || read_file(&file)).await;
                read.unwrap_or_else(|error| Err(net::classified(error)))
            };
            self.store(loaded);
        }
        let strategy = match &self.remote {
            Some(remote) => self.remote_strategy(remote, service).await,
            None => {
                let document = self.cache.lock().document.clone();
                document.map(|document| document.get(service))
            }
        };
        // The cause names paths and addresses, so only the component's health has it.
        strategy
            .ok_or_else(|| "the sampling strategies are unavailable; see the component's health".to_owned())
    }

    async fn remote_strategy(
        &self,
        remote: &Result<Remote, ClassifiedError>,
        service: &str,
    ) -> Option<Strategy> {
        let cached = self.cache.lock().responses.get(service).cloned();
        if cached.is_some() {
            return cached;
        }
        let result = match remote {
            Ok(remote) => tokio::time::timeout(TIMEOUT, remote.request(service))
                .await
                .unwrap_or_else(|_| Err(ErrorKind::Timeout.error(format!("no response within {TIMEOUT:?}")))),
            Err(error) => Err(error.clone()),
        };
        let mut cache = self.cache.lock();
        cache.error = result.as_ref().err().cloned();
        let strategy = result.ok()?;
        let bytes = cache.response_bytes + ENTRY_BYTES + service.len() + strategy.encoded_len();
        if !self.source.reload_interval.is_zero() && bytes <= MAX_BYTES {
            cache.response_bytes = bytes;
            cache.responses.insert(service.to_owned(), strategy.clone());
        }
        Some(strategy)
    }
}

/// A client of another sampling server.
struct Remote {
    client: Client,
    url: String,
    headers: HeaderMap,
}

impl Remote {
    fn new(arguments: &RemoteArguments) -> Result<Self, ClassifiedError> {
        let (config, auth) = arguments.http_client()?;
        let options = ClientOptions { http2: Http2Use::Always, ..ClientOptions::default() };
        let client = Client::with_cloud_auth(&config, &auth.cloud, options).map_err(net::classified)?;
        let mut headers = sink::headers(&auth.headers)?;
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        Ok(Self { client, url: format!("{}{GRPC_METHOD}", arguments.server()?.as_written()), headers })
    }

    async fn request(&self, service: &str) -> Result<Strategy, ClassifiedError> {
        let body = net::grpc::frame(&Parameters { service: service.to_owned() }.encode_to_vec());
        let mut request =
            Request::post(self.url.as_str()).body(Full::new(body)).map_err(|error| error.to_string())?;
        request.headers_mut().extend(self.headers.clone());
        let response = self.client.send(request).await.map_err(net::classified)?;
        let (mut parts, mut body) = response.into_parts();
        let mut data = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame =
                frame.map_err(|error| net::BodyError::interrupted(&error).kind().error(error.to_string()))?;
            match frame.into_data() {
                Ok(chunk) if data.len() + chunk.len() <= MAX_BYTES => data.extend_from_slice(&chunk),
                Ok(_) => return Err("the response is larger than 4 MiB".into()),
                Err(frame) => parts.headers.extend(frame.into_trailers().unwrap_or_default()),
            }
        }
        match net::grpc::status_code(&parts.headers) {
            Some(0) => {
                let message = unframe(&parts.headers, &data.into(), MAX_BYTES)?;
                Strategy::decode(message.as_slice()).map_err(net::classified)
            }
            Some(code) => {
                let name = crate::rpc::CODES.get(usize::from(code)).copied().unwrap_or("UNKNOWN");
                Err(format!("the remote server returned gRPC status {name}").into())
            }
            None => {
                let message =
                    format!("the remote server returned HTTP status {} without a gRPC status", parts.status);
                Err(ErrorKind::of_status(parts.status.as_u16()).error(message))
            }
        }
    }
}
