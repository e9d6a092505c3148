//! The `http` prober.

mod body;
mod target;

use std::net::IpAddr;
use std::time::Instant;

use bytes::Bytes;
use component::exporter::Families;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Method, Request, Response, Uri, Version};
use http_body_util::Full;
use hyper::body::Body as _;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use net::probe::{ProbeClient, RequestOptions, Timings};
use net::{Http2Use, ResponseBody, TlsInfo};
use url::Url;

use super::config::{HeaderMatch, Http};
use super::{Probe, certificate, decode_text, gauge, resolver};

/// The maximum number of redirects that are followed.
const MAX_REDIRECTS: usize = 10;
/// Far more than the redirects of a login set.
const MAX_COOKIES: usize = 1000;
/// Firewall rules and log filters recognize probes by this prefix.
const USER_AGENT: &str = concat!("Blackbox Exporter/", env!("CARGO_PKG_VERSION"));

/// The measurements taken so far. They are exposed even if the probe fails.
#[derive(Default)]
struct Measurements {
    /// The duration of the target's lookup, unless it was skipped.
    lookup_seconds: Option<f64>,
    /// `None` until the first request starts.
    timings: Option<Timings>,
    /// The arrival of the final response head.
    transfer_start: Option<Instant>,
    status: u16,
    content_length: f64,
    content: body::Content,
    redirects: usize,
    version: f64,
    failed_by_pattern: bool,
    last_modified: Option<i64>,
    uses_tls: bool,
}

pub async fn run(probe: &Probe<'_>, module: &Http, out: &mut Families) -> Result<(), String> {
    let mut measurements = Measurements::default();
    let result = probe.with_deadline(run_probe(probe, module, &mut measurements, out)).await;
    let mut phase = |name: &str, seconds: f64| {
        gauge(out, "probe_http_duration_seconds", &[("phase", name)], seconds);
    };
    if measurements.lookup_seconds.is_some() || measurements.redirects > 0 {
        let later_lookups = measurements.timings.unwrap_or_default().resolve.as_secs_f64();
        phase("resolve", measurements.lookup_seconds.unwrap_or_default() + later_lookups);
    }
    if let Some(timings) = measurements.timings {
        phase("connect", timings.connect.as_secs_f64());
        phase("tls", timings.tls.as_secs_f64());
        phase("processing", timings.processing.as_secs_f64());
        phase("transfer", measurements.transfer_start.map_or(0.0, |start| start.elapsed().as_secs_f64()));
    }
    gauge(out, "probe_http_status_code", &[], f64::from(measurements.status));
    gauge(out, "probe_http_content_length", &[], measurements.content_length);
    gauge(out, "probe_http_uncompressed_body_length", &[], measurements.content.length as f64);
    gauge(out, "probe_http_redirects", &[], measurements.redirects as f64);
    gauge(out, "probe_http_version", &[], measurements.version);
    gauge(out, "probe_http_ssl", &[], f64::from(u8::from(measurements.uses_tls)));
    gauge(out, "probe_failed_due_to_regex", &[], f64::from(u8::from(measurements.failed_by_pattern)));
    if let Some(modified) = measurements.last_modified {
        gauge(out, "probe_http_last_modified_timestamp_seconds", &[], modified as f64);
    }
    result?;
    match measurements.uses_tls {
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
    let uri = target::parse(probe.target)?;
    let mut address = None;
    if !module.skip_resolve_phase_with_proxy || module.proxy_url.0.is_empty() {
        let (host, start) = (uri.host().unwrap_or_default(), Instant::now());
        let lookup = resolver::resolve(host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out);
        measurements.lookup_seconds = Some(0.0);
        let result = lookup.await;
        measurements.lookup_seconds = Some(start.elapsed().as_secs_f64());
        address = Some(result?.0);
    }
    if uri.scheme_str() == Some("https") {
        // The client reads these files during the handshake. Without them, no request starts.
        let tls = &module.tls_config;
        for path in [&tls.ca_file, &tls.cert_file, &tls.key_file].into_iter().filter(|path| !path.is_empty())
        {
            std::fs::metadata(path).map_err(|error| format!("tls_config: {path}: {error}"))?;
        }
    }
    let config = module.client_config()?;
    let http2 = if module.enable_http2 { Http2Use::Offered } else { Http2Use::Never };
    let client = ProbeClient::new(&config, http2).map_err(|error| error.to_string())?;
    let last = follow_redirects(probe, module, &client, uri, address, measurements).await?;
    if let Some(tls_info) = &last.tls_info {
        measurements.uses_tls = true;
        certificate::write_metrics(tls_info, client.dialer(), out);
    }
    validate_response(last, module, measurements).await
}

/// The last response of a probe.
struct FinalResponse {
    response: Response<ResponseBody>,
    tls_info: Option<TlsInfo>,
    is_head: bool,
    /// Whether it is a redirect that is not followed. Its body is not read.
    is_redirect: bool,
}

async fn follow_redirects(
    probe: &Probe<'_>,
    module: &Http,
    client: &ProbeClient,
    target: Uri,
    target_address: Option<IpAddr>,
    measurements: &mut Measurements,
) -> Result<FinalResponse, String> {
    let (mut method, mut headers) = (module.request_method()?, request_headers(probe, module)?);
    let mut body: Bytes = match &*module.body_file {
        "" => module.body.clone().into(),
        path => std::fs::read(path).map_err(|error| format!("{path}: {error}"))?.into(),
    };
    let host_override = probe.hostname.or_else(|| module.host_header());
    let server_name = match &*module.tls_config.server_name {
        "" => host_override.map(without_port),
        name => Some(name),
    };
    let mut options =
        RequestOptions { address: target_address, server_name, is_trusted: true, deadline: probe.deadline };
    let follows_redirects = module.no_follow_redirects.map_or(module.follow_redirects, |disabled| !disabled);
    let (mut uri, mut jar) = (target.clone(), net::CookieJar::new(MAX_COOKIES));
    let has_referer = headers.contains_key(header::REFERER);
    loop {
        let mut request = Request::new(Full::new(body.clone()));
        *request.method_mut() = method.clone();
        *request.uri_mut() = uri.clone();
        *request.headers_mut() = headers.clone();
        let cookie_url = Url::parse(&uri.to_string()).ok();
        if let Some(url) = &cookie_url {
            jar.apply(request.headers_mut(), url);
        }
        let timings = measurements.timings.get_or_insert_default();
        let (mut response, tls_info) =
            client.send(request, options, timings).await.map_err(|error| error.to_string())?;
        if let Some(tls_info) = &tls_info {
            certificate::check_root(tls_info, client.dialer())?;
        }
        remove_transfer_encoding(response.headers_mut())?;
        let redirect = net::probe::redirect(&response, &uri, &method).transpose();
        let is_head = method == Method::HEAD;
        let Some(next) = redirect else {
            return Ok(FinalResponse { response, tls_info, is_head, is_redirect: false });
        };
        if next.is_err() && !has_valid_location(response.headers(), &uri) {
            return Err("the redirect location is not a URL".to_owned());
        }
        // As in blackbox_exporter, a redirect counts even if it is not followed.
        measurements.redirects += 1;
        if !follows_redirects || measurements.redirects > MAX_REDIRECTS {
            return Ok(FinalResponse { response, tls_info, is_head, is_redirect: true });
        }
        let next = next.map_err(|error| error.to_string())?;
        if let Some(url) = &cookie_url {
            jar.store(response.headers(), url);
        }
        // A relative redirect keeps the address, `Host` and server name. Any other is resolved again.
        if !has_relative_location(response.headers()) {
            headers.remove(header::HOST);
            let is_target_address = match target_address {
                Some(address) => next.uri.host().map(without_port) == Some(address.to_string().as_str()),
                None => next.uri.host() == target.host(),
            };
            options.address = None;
            options.server_name = if is_target_address && next.uri.port_u16() == target.port_u16() {
                server_name.or(target.host().map(without_port))
            } else {
                None
            };
        }
        if !net::probe::may_forward_credentials(&target, &next.uri) {
            options.is_trusted = false;
            net::probe::remove_secrets(&mut headers);
        }
        if !next.keeps_body {
            body = Bytes::new();
            net::probe::remove_body_headers(&mut headers);
        }
        if !has_referer {
            headers.remove(header::REFERER);
            if let Some(referer) = referer(&uri, &next.uri) {
                headers.insert(header::REFERER, referer);
            }
        }
        net::probe::mark_cross_site(&mut headers, &uri, &next.uri);
        (uri, method) = (next.uri, next.method);
    }
}

fn request_headers(probe: &Probe<'_>, module: &Http) -> Result<HeaderMap, String> {
    let mut headers = module.request_headers()?;
    if let Some(hostname) = probe.hostname {
        let host = HeaderValue::from_bytes(hostname.as_bytes())
            .map_err(|_| "invalid parameter `hostname`".to_owned())?;
        headers.insert(header::HOST, host);
    }
    headers.entry(header::USER_AGENT).or_insert(HeaderValue::from_static(USER_AGENT));
    // An empty value selects the URL's host, or no user agent.
    for name in [header::HOST, header::USER_AGENT] {
        if headers.get(&name).is_some_and(HeaderValue::is_empty) {
            headers.remove(name);
        }
    }
    // The body determines the framing.
    for name in [header::CONTENT_LENGTH, header::TRANSFER_ENCODING, header::TRAILER] {
        headers.remove(name);
    }
    Ok(headers)
}

/// Strips the port, and the brackets of an IPv6 address.
fn without_port(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or(rest),
        None => host.split(':').next().unwrap_or(host),
    }
}

/// Removes the headers that Go's client hides for a chunked response. Any other transfer coding is an error.
fn remove_transfer_encoding(headers: &mut HeaderMap) -> Result<(), String> {
    let codings: Vec<&HeaderValue> = headers.get_all(header::TRANSFER_ENCODING).iter().collect();
    match codings[..] {
        [] => return Ok(()),
        [coding] if coding.as_bytes().eq_ignore_ascii_case(b"chunked") => {}
        _ => return Err("the response has a Transfer-Encoding other than chunked".to_owned()),
    }
    headers.remove(header::TRANSFER_ENCODING);
    headers.remove(header::CONTENT_LENGTH);
    Ok(())
}

/// Whether `Location` is a URL of any scheme.
fn has_valid_location(headers: &HeaderMap, base: &Uri) -> bool {
    let Some(location) = headers.get(header::LOCATION) else { return false };
    let location = String::from_utf8_lossy(location.as_bytes());
    Url::parse(&base.to_string()).is_ok_and(|base| base.join(&location).is_ok())
}

/// Whether `Location` has neither a scheme nor a host.
fn has_relative_location(headers: &HeaderMap) -> bool {
    let Some(location) = headers.get(header::LOCATION) else { return false };
    // URL parsing treats a backslash as a slash.
    let location = String::from_utf8_lossy(location.as_bytes()).replace('\\', "/").replace('\t', "");
    !location.starts_with("//") && Url::parse(&location).is_err()
}

/// Returns the previous URL without credentials, unless the redirect leaves TLS (RFC 9110, 10.1.3).
fn referer(previous: &Uri, next: &Uri) -> Option<HeaderValue> {
    let scheme = previous.scheme_str()?;
    if scheme == "https" && next.scheme_str() != Some("https") {
        return None;
    }
    let host = previous.authority()?.as_str().rsplit('@').next()?;
    HeaderValue::from_bytes(format!("{scheme}://{host}{}", previous.path_and_query()?).as_bytes()).ok()
}

/// Parses the three date formats of HTTP (RFC 9110, 5.6.7) to Unix time. As in Go, and unlike in
/// `httpdate`, the weekday is not checked and the year may be before 1970.
fn parse_date(text: &str) -> Option<i64> {
    let date = text.split_whitespace().skip(1).collect::<Vec<_>>().join(" ");
    let formats = ["%d %b %Y %H:%M:%S GMT", "%d-%b-%y %H:%M:%S GMT", "%b %d %H:%M:%S %Y"];
    let time = formats.into_iter().find_map(|format| DateTime::strptime(format, &date).ok())?;
    Some(time.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp().as_second())
}

/// Reads the response and validates it against the module.
async fn validate_response(
    last: FinalResponse,
    module: &Http,
    measurements: &mut Measurements,
) -> Result<(), String> {
    measurements.transfer_start = Some(Instant::now());
    let (head, body) = last.response.into_parts();
    measurements.status = head.status.as_u16();
    let (version, version_name) = match head.version {
        Version::HTTP_2 => (2.0, "HTTP/2.0"),
        Version::HTTP_10 => (1.0, "HTTP/1.0"),
        _ => (1.1, "HTTP/1.1"),
    };
    measurements.version = version;
    let text = |name: header::HeaderName| head.headers.get(name).and_then(|value| value.to_str().ok());
    measurements.last_modified = text(header::LAST_MODIFIED).and_then(parse_date);
    let length = if last.is_head {
        text(header::CONTENT_LENGTH).and_then(|length| length.parse::<u64>().ok())
    } else {
        body.size_hint().exact()
    };
    measurements.content_length = length.map_or(-1.0, |length| length as f64);
    let is_valid = match &module.valid_status_codes[..] {
        [] => head.status.is_success(),
        codes => codes.contains(&head.status.as_u16()),
    };
    let failure = if is_valid {
        header_mismatch(&head.headers, module)
    } else {
        Some(format!("status {}", head.status))
    };
    let has_patterns =
        !module.fail_if_body_matches_regexp.is_empty() || !module.fail_if_body_not_matches_regexp.is_empty();
    let matches_body = has_patterns && failure.is_none();
    // A body that cannot be read, even because of the deadline, fails its patterns.
    measurements.failed_by_pattern = matches_body || (is_valid && failure.is_some());
    let read = if !last.is_redirect {
        let body_use = if matches_body { body::BodyUse::Buffer } else { body::BodyUse::Measure };
        body::read(body, module, body_use, &mut measurements.content).await
    } else if matches_body && !body.is_end_stream() {
        Err("body patterns cannot match a redirect that is not followed".to_owned())
    } else {
        Ok(())
    };
    if let Some(failure) = failure {
        return Err(failure);
    }
    read?;
    if let Some(mismatch) = body_mismatch(&decode_text(&measurements.content.data), module) {
        return Err(mismatch);
    }
    measurements.failed_by_pattern = false;
    match &module.valid_http_versions[..] {
        [] => Ok(()),
        versions if versions.iter().any(|version| version == version_name) => Ok(()),
        _ => Err(format!("{version_name} is not in valid_http_versions")),
    }
}

fn header_mismatch(headers: &HeaderMap, module: &Http) -> Option<String> {
    let values = |rule: &HeaderMatch| {
        let values = headers.get_all(&*rule.header).iter();
        values.map(|value| decode_text(value.as_bytes()).into_owned()).collect::<Vec<_>>()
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
