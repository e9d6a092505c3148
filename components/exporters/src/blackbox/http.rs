//! The `http` prober.

use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use component::exporter::Families;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::{Method, Request, Response, StatusCode, Version};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use net::{Dialer, TlsInfo, read_body};
use url::Url;

use super::config::{HeaderMatch, Http};
use super::exchange::Transport;
use super::{Probe, certificate, gauge, resolver};

/// The redirect limit, as in Go's HTTP client.
const MAX_REDIRECTS: usize = 10;
/// The size limit for a buffered body if the module sets no `body_size_limit`.
const MAX_BODY: usize = 256 << 20;
const PHASES: [&str; 5] = ["resolve", "connect", "tls", "processing", "transfer"];

/// The measurements taken so far. They are exposed even if the probe fails.
#[derive(Default)]
struct Measurements {
    phase_seconds: [f64; 5],
    status: u16,
    content_length: f64,
    body_length: f64,
    redirects: usize,
    version: f64,
    failed_by_pattern: bool,
    last_modified: Option<f64>,
    tls_info: Option<TlsInfo>,
}

pub async fn run(probe: &Probe<'_>, module: &Http, out: &mut Families) -> Result<(), String> {
    let mut measurements = Measurements::default();
    let result = probe.with_deadline(run_probe(probe, module, &mut measurements, out)).await;
    for (phase, seconds) in PHASES.iter().zip(measurements.phase_seconds) {
        gauge(out, "probe_http_duration_seconds", &[("phase", phase)], seconds);
    }
    gauge(out, "probe_http_status_code", &[], f64::from(measurements.status));
    gauge(out, "probe_http_content_length", &[], measurements.content_length);
    gauge(out, "probe_http_uncompressed_body_length", &[], measurements.body_length);
    gauge(out, "probe_http_redirects", &[], measurements.redirects as f64);
    gauge(out, "probe_http_version", &[], measurements.version);
    gauge(out, "probe_http_ssl", &[], f64::from(u8::from(measurements.tls_info.is_some())));
    gauge(out, "probe_failed_due_to_regex", &[], f64::from(u8::from(measurements.failed_by_pattern)));
    if let Some(modified) = measurements.last_modified {
        gauge(out, "probe_http_last_modified_timestamp_seconds", &[], modified);
    }
    if let Some(tls_info) = &measurements.tls_info {
        certificate::write_metrics(tls_info, out);
    }
    result?;
    match measurements.tls_info.is_some() {
        true if module.fail_if_ssl => Err("the final request used TLS".to_owned()),
        false if module.fail_if_not_ssl => Err("the final request did not use TLS".to_owned()),
        _ => Ok(()),
    }
}

async fn run_probe(
    probe: &Probe<'_>,
    module: &Http,
    measurements: &mut Measurements,
    out: &mut Families,
) -> Result<(), String> {
    let target = match probe.target {
        target if target.starts_with("http://") || target.starts_with("https://") => target.to_owned(),
        target => format!("http://{target}"),
    };
    let mut url = Url::parse(&target).map_err(|error| format!("{target}: {error}"))?;
    let mut chain = RedirectChain::new(probe, module)?;
    let original_host = url.host_str().unwrap_or_default().to_owned();
    loop {
        let response = chain.send(&url, &original_host, measurements, out).await?;
        let follow_redirects =
            module.no_follow_redirects.map_or(module.follow_redirects, |disabled| !disabled);
        let redirect_target = if follow_redirects { redirect_target(&response, &url) } else { None };
        match redirect_target {
            Some(redirect_target) if measurements.redirects < MAX_REDIRECTS => {
                measurements.redirects += 1;
                chain.store_cookies(&response, &url);
                chain.apply_redirect(response.status());
                url = redirect_target;
            }
            _ => return validate_response(response, module, measurements).await,
        }
    }
}

/// Returns the target of a redirect.
fn redirect_target(response: &Response<Incoming>, url: &Url) -> Option<Url> {
    let is_redirect = matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308);
    let location = response.headers().get(header::LOCATION).filter(|_| is_redirect)?;
    url.join(location.to_str().ok()?)
        .ok()
        .filter(|redirect_target| matches!(redirect_target.scheme(), "http" | "https"))
}

/// The state of a request across its redirects.
struct RedirectChain<'a> {
    probe: &'a Probe<'a>,
    module: &'a Http,
    dialer: Dialer,
    method: Method,
    headers: HeaderMap,
    host: Option<String>,
    body: Bytes,
    /// Cookies set by earlier responses, as host, name and value.
    cookies: Vec<(String, String, String)>,
}

impl<'a> RedirectChain<'a> {
    fn new(probe: &'a Probe<'a>, module: &'a Http) -> Result<Self, String> {
        let method = if module.method.is_empty() { "GET" } else { &module.method };
        let mut headers = HeaderMap::new();
        let mut host = probe.hostname.map(str::to_owned);
        for (name, value) in &module.headers {
            let name: HeaderName = name.parse().map_err(|_| format!("invalid header name {name:?}"))?;
            if name == header::HOST {
                host = host.or_else(|| Some(value.clone()));
                continue;
            }
            headers.insert(name, value.parse().map_err(|_| "invalid header value".to_owned())?);
        }
        if let Some(authorization_header) = authorization_header(module)? {
            headers.insert(header::AUTHORIZATION, authorization_header);
        }
        headers.entry(header::USER_AGENT).or_insert(HeaderValue::from_static(net::USER_AGENT));
        if module.compression.is_empty() {
            headers.entry(header::ACCEPT_ENCODING).or_insert(HeaderValue::from_static("gzip"));
        } else {
            let encoding = module.compression.parse().map_err(|_| "invalid compression value".to_owned())?;
            headers.entry(header::ACCEPT_ENCODING).or_insert(encoding);
        }
        let body = match &*module.body_file {
            "" => module.body.clone().into(),
            path => std::fs::read(path).map_err(|error| format!("{path}: {error}"))?.into(),
        };
        Ok(Self {
            probe,
            module,
            dialer: Dialer::new(&module.tls_config.config()).map_err(|error| error.to_string())?,
            method: method.parse().map_err(|_| format!("invalid HTTP method {method:?}"))?,
            headers,
            host,
            body,
            cookies: Vec::new(),
        })
    }

    async fn send(
        &self,
        url: &Url,
        original_host: &str,
        measurements: &mut Measurements,
        out: &mut Families,
    ) -> Result<Response<Incoming>, String> {
        let module = self.module;
        let host = url.host_str().unwrap_or_default();
        let is_original_host = host == original_host;
        // Only the first lookup, that of the target itself, produces DNS metrics.
        let mut discarded = Families::default();
        let dns_metrics = if measurements.redirects == 0 { out } else { &mut discarded };
        let (address, seconds) =
            resolver::resolve(host, &module.preferred_ip_protocol, module.ip_protocol_fallback, dns_metrics)
                .await?;
        measurements.phase_seconds[0] += seconds;
        let host_override = if is_original_host { self.host.as_deref() } else { None };
        let mut request = Request::builder().method(self.method.clone()).uri(url.as_str());
        if let Some(headers) = request.headers_mut() {
            *headers = self.headers.clone();
            if !is_original_host {
                headers.remove(header::AUTHORIZATION); // Never send credentials to another host.
            }
            let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
            let host_header = host_override.map_or_else(|| format!("{host}{port}"), str::to_owned);
            headers.insert(
                header::HOST,
                host_header.parse().map_err(|_| "the host name is not a valid header value".to_owned())?,
            );
            let cookies = self.cookies.iter().filter(|(cookie_host, ..)| cookie_host == host);
            let cookies: Vec<String> = cookies.map(|(_, name, value)| format!("{name}={value}")).collect();
            if !cookies.is_empty() {
                headers.insert(
                    header::COOKIE,
                    cookies
                        .join("; ")
                        .parse()
                        .map_err(|_| "a cookie is not a valid header value".to_owned())?,
                );
            }
        }
        let request = request.body(Full::new(self.body.clone())).map_err(|error| error.to_string())?;
        let name = host_override.map_or(host.trim_matches(['[', ']']), |host_override| {
            host_override.split(':').next().unwrap_or(host_override)
        });
        let alpn_protocols: &[&[u8]] =
            if module.enable_http2 { &[b"h2", b"http/1.1"] } else { &[b"http/1.1"] };
        let transport = Transport {
            dialer: &self.dialer,
            address,
            server_name: name,
            alpn_protocols,
            deadline: self.probe.deadline,
        };
        let timed = transport.send(request).await?;
        for (sum, seconds) in measurements.phase_seconds[1..].iter_mut().zip([
            timed.connect_seconds,
            timed.tls_seconds,
            timed.processing_seconds,
        ]) {
            *sum += seconds;
        }
        measurements.tls_info = timed.tls_session;
        Ok(timed.response)
    }

    fn store_cookies(&mut self, response: &Response<Incoming>, url: &Url) {
        let host = url.host_str().unwrap_or_default();
        for cookie in response.headers().get_all(header::SET_COOKIE) {
            let pair = cookie.to_str().ok().and_then(|cookie| cookie.split(';').next()?.split_once('='));
            if let Some((name, value)) = pair {
                self.cookies
                    .retain(|(cookie_host, cookie_name, _)| cookie_host != host || cookie_name != name);
                self.cookies.push((host.to_owned(), name.to_owned(), value.to_owned()));
            }
        }
    }

    /// Adjusts the request for a redirect. As in Go, only 307 and 308 keep the method and body.
    fn apply_redirect(&mut self, status: StatusCode) {
        if !matches!(status.as_u16(), 307 | 308) {
            if self.method != Method::HEAD {
                self.method = Method::GET;
            }
            self.body = Bytes::new();
        }
    }
}

fn authorization_header(module: &Http) -> Result<Option<HeaderValue>, String> {
    let read = |configured: &str, path: &str| {
        if path.is_empty() {
            return Ok(configured.to_owned());
        }
        net::secret_from_file(path).map(|secret| secret.expose().to_owned())
    };
    let text = if let Some(configured) = &module.basic_auth {
        let password = read(configured.password.0.expose(), &configured.password_file)?;
        format!("Basic {}", STANDARD.encode(format!("{}:{password}", configured.username)))
    } else if let Some(configured) = &module.authorization {
        format!(
            "{} {}",
            configured.kind,
            read(configured.credentials.0.expose(), &configured.credentials_file)?
        )
    } else {
        match read(module.bearer_token.0.expose(), &module.bearer_token_file)? {
            token if token.is_empty() => return Ok(None),
            token => format!("Bearer {token}"),
        }
    };
    let mut value: HeaderValue =
        text.parse().map_err(|_| "the credentials are not a valid header value".to_owned())?;
    value.set_sensitive(true);
    Ok(Some(value))
}

/// Reads the response and validates it against the module.
async fn validate_response(
    response: Response<Incoming>,
    module: &Http,
    measurements: &mut Measurements,
) -> Result<(), String> {
    let start = Instant::now();
    let status = response.status();
    measurements.status = status.as_u16();
    let (version, name) = match response.version() {
        Version::HTTP_2 => (2.0, "HTTP/2.0"),
        Version::HTTP_10 => (1.0, "HTTP/1.0"),
        _ => (1.1, "HTTP/1.1"),
    };
    measurements.version = version;
    let text = |name| response.headers().get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    measurements.last_modified = text(header::LAST_MODIFIED)
        .and_then(|text| Some(jiff::fmt::rfc2822::parse(text).ok()?.timestamp().as_second() as f64));
    let is_compressed = text(header::CONTENT_ENCODING).is_some_and(|encoding| encoding != "identity");
    let length = text(header::CONTENT_LENGTH).and_then(|length| length.parse().ok());
    measurements.content_length = length.filter(|_| !is_compressed).unwrap_or(-1.0);
    let is_valid = match &module.valid_status_codes[..] {
        [] => status.is_success(),
        codes => codes.contains(&status.as_u16()),
    };
    let header_mismatch = if is_valid { header_mismatch(response.headers(), module) } else { None };
    let has_patterns =
        !module.fail_if_body_matches_regexp.is_empty() || !module.fail_if_body_not_matches_regexp.is_empty();
    let limit = usize::try_from(module.body_size_limit).ok().filter(|limit| *limit > 0).unwrap_or(MAX_BODY);
    let body_mismatch = if has_patterns || is_compressed || module.body_size_limit > 0 {
        let body = read_body(response, limit).await.map_err(|error| error.to_string())?;
        measurements.body_length = body.len() as f64;
        body_mismatch(&String::from_utf8_lossy(&body), module)
    } else {
        measurements.body_length = count_body_bytes(response).await?;
        None
    };
    measurements.phase_seconds[4] += start.elapsed().as_secs_f64();
    if !is_valid {
        return Err(format!("status {status}"));
    }
    if let Some(mismatch) = header_mismatch.or(body_mismatch) {
        measurements.failed_by_pattern = true;
        return Err(mismatch);
    }
    match &module.valid_http_versions[..] {
        [] => Ok(()),
        versions if versions.iter().any(|version| version == name) => Ok(()),
        _ => Err(format!("{name} is not in valid_http_versions")),
    }
}

/// Consumes a body without buffering it, and returns its length.
async fn count_body_bytes(response: Response<Incoming>) -> Result<f64, String> {
    let (mut body, mut length) = (response.into_body(), 0.0);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| format!("failed to read the response body: {error}"))?;
        length += frame.data_ref().map_or(0, Bytes::len) as f64;
    }
    Ok(length)
}

fn header_mismatch(headers: &HeaderMap, module: &Http) -> Option<String> {
    let values = |rule: &HeaderMatch| {
        let values = headers.get_all(&*rule.header).iter().filter_map(|value| value.to_str().ok());
        values.map(str::to_owned).collect::<Vec<_>>()
    };
    let rules = module.fail_if_header_matches.iter().map(|rule| (rule, true));
    let rules = rules.chain(module.fail_if_header_not_matches.iter().map(|rule| (rule, false)));
    for (rule, fail_on_match) in rules {
        let values = values(rule);
        if values.is_empty() {
            if rule.allow_missing {
                continue;
            }
            return Some(format!("the header {} is missing", rule.header));
        }
        if values.iter().any(|value| rule.regexp.0.is_match(value)) == fail_on_match {
            let verb = if fail_on_match { "matches" } else { "does not match" };
            return Some(format!("the header {} {verb} {}", rule.header, rule.regexp.0));
        }
    }
    None
}

fn body_mismatch(body: &str, module: &Http) -> Option<String> {
    let unwanted = module.fail_if_body_matches_regexp.iter().find(|pattern| pattern.0.is_match(body));
    let missing = module.fail_if_body_not_matches_regexp.iter().find(|pattern| !pattern.0.is_match(body));
    let unwanted = unwanted.map(|pattern| format!("the body matches {}", pattern.0));
    unwanted.or_else(|| missing.map(|pattern| format!("the body does not match {}", pattern.0)))
}
