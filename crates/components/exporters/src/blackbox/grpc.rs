//! The `grpc` prober, which calls the gRPC health checking service
//! (<https://github.com/grpc/grpc/blob/master/doc/health-checking.md>).

use std::time::Instant;

use component::exporter::Families;
use http::Request;
use http_body_util::{BodyExt as _, Full, Limited};
use net::probe::{ProbeClient, RequestOptions, Timings};
use net::{Http2Use, HttpClientConfig, TlsInfo, grpc};
use prost::Message as _;

use super::config::Grpc;
use super::{Probe, certificate, gauge, resolver};

/// The serving statuses, indexed by their enum value.
const SERVING_STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];
/// The gRPC status codes for a malformed response and for an unreachable server.
const INTERNAL: u16 = 13;
const UNAVAILABLE: u16 = 14;
/// The size limit of a response, as in gRPC's default.
const MAX_RESPONSE: usize = 4 << 20;

/// The measurements taken so far.
#[derive(Default)]
struct Measurements {
    resolve_seconds: f64,
    /// `None` if the lookup failed.
    check_start: Option<Instant>,
    status_code: u16,
    /// The serving status, which is a number if it has no name. Only set if the call succeeded.
    serving_status: Option<String>,
    /// Only set if the call succeeded.
    tls_info: Option<TlsInfo>,
}

pub async fn run(probe: &Probe<'_>, module: &Grpc, out: &mut Families) -> Result<(), String> {
    let mut measurements = Measurements::default();
    let result = probe.with_deadline(run_probe(probe, module, &mut measurements, out)).await;
    gauge(out, "probe_grpc_duration_seconds", &[("phase", "resolve")], measurements.resolve_seconds);
    let serving_status = measurements.serving_status.as_deref();
    if let Some(start) = measurements.check_start {
        gauge(out, "probe_grpc_duration_seconds", &[("phase", "check")], start.elapsed().as_secs_f64());
        let unnamed = serving_status.filter(|status| !SERVING_STATUSES.contains(status));
        for status in SERVING_STATUSES.into_iter().chain(unnamed) {
            let value = f64::from(u8::from(serving_status == Some(status)));
            gauge(out, "probe_grpc_healthcheck_response", &[("serving_status", status)], value);
        }
    }
    gauge(out, "probe_grpc_ssl", &[], f64::from(u8::from(measurements.tls_info.is_some())));
    gauge(out, "probe_grpc_status_code", &[], f64::from(measurements.status_code));
    match &measurements.tls_info {
        Some(tls_info) => certificate::write_presented(tls_info, out),
        None => gauge(out, "probe_ssl_earliest_cert_expiry", &[], 0.0),
    }
    result?;
    match serving_status {
        Some("SERVING") => Ok(()),
        Some(status) => Err(format!("the serving status is {status}")),
        None => Err(format!("the call failed with gRPC status code {}", measurements.status_code)),
    }
}

/// Maps the HTTP status of a response without a gRPC status
/// (<https://github.com/grpc/grpc/blob/master/doc/http-grpc-status-mapping.md>).
fn code_from_http(status: u16) -> u16 {
    match status {
        400 => INTERNAL,
        401 => 16,
        403 => 7,
        404 => 12,
        429 | 502..=504 => UNAVAILABLE,
        _ => 2,
    }
}

async fn run_probe(
    probe: &Probe<'_>,
    module: &Grpc,
    measurements: &mut Measurements,
    out: &mut Families,
) -> Result<(), String> {
    let target = probe.target.trim_start_matches("http://").trim_start_matches("https://");
    let target = target.split('/').next().unwrap_or(target);
    let (host, port) = crate::host_and_port(target, if module.tls { 443 } else { 80 })?;
    // As in blackbox_exporter, this lookup only yields metrics. The call may use any address of the host.
    let (_, seconds) =
        resolver::resolve(&host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out).await?;
    measurements.resolve_seconds = seconds;
    measurements.check_start = Some(Instant::now());
    measurements.status_code = UNAVAILABLE;
    let tls = &module.tls_config;
    let config = HttpClientConfig { tls_config: tls.config(), ..HttpClientConfig::default() };
    let client = ProbeClient::new(&config, Http2Use::Always).map_err(|error| error.to_string())?;
    let scheme = if module.tls { "https" } else { "http" };
    let url_host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
    let request = Request::post(format!("{scheme}://{url_host}:{port}/grpc.health.v1.Health/Check"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(grpc::frame(&HealthCheckRequest { service: module.service.clone() }.encode_to_vec())))
        .map_err(|error| error.to_string())?;
    let server_name = (!tls.server_name.is_empty()).then_some(tls.server_name.as_str());
    let options = RequestOptions { address: None, server_name, is_trusted: true, deadline: probe.deadline };
    let mut timings = Timings::default();
    let (response, tls_info) =
        client.send(request, options, &mut timings).await.map_err(|error| error.to_string())?;
    if let Some(tls_info) = &tls_info {
        certificate::check_root(tls_info, client.dialer())?;
    }
    let (head, body) = response.into_parts();
    let body = Limited::new(body, MAX_RESPONSE).collect().await.map_err(|error| error.to_string())?;
    measurements.status_code = grpc::status_code(&head.headers)
        .or_else(|| body.trailers().and_then(grpc::status_code))
        .unwrap_or_else(|| code_from_http(head.status.as_u16()));
    if measurements.status_code != 0 {
        return Ok(());
    }
    let health = grpc::uncompressed_message(&body.to_bytes())
        .and_then(|message| HealthCheckResponse::decode(message).ok());
    let Some(health) = health else {
        measurements.status_code = INTERNAL;
        return Err("the response is not a health check response".to_owned());
    };
    let name = usize::try_from(health.status).ok().and_then(|index| SERVING_STATUSES.get(index));
    measurements.serving_status =
        Some(name.map_or_else(|| health.status.to_string(), |name| (*name).to_owned()));
    measurements.tls_info = tls_info;
    Ok(())
}

/// A `HealthCheckRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

/// A `HealthCheckResponse`.
#[derive(Clone, PartialEq, prost::Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}
