//! The `grpc` prober, which calls the gRPC health checking service
//! (<https://github.com/grpc/grpc/blob/master/doc/health-checking.md>).

use std::time::Instant;

use component::exporter::Families;
use http::Request;
use http_body_util::{BodyExt as _, Full};
use net::{Dialer, TlsInfo, grpc};
use prost::Message as _;

use super::config::Grpc;
use super::exchange::Transport;
use super::{Probe, certificate, gauge, resolver};

/// The serving statuses, indexed by their enum value.
const SERVING_STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];
/// The gRPC status code for an unreachable server.
const UNAVAILABLE: f64 = 14.0;

/// The measurements taken so far.
#[derive(Default)]
struct Measurements {
    resolve_seconds: f64,
    check_seconds: f64,
    status_code: Option<f64>,
    serving_status: Option<usize>,
    tls_info: Option<TlsInfo>,
}

pub async fn run(probe: &Probe<'_>, module: &Grpc, out: &mut Families) -> Result<(), String> {
    let mut measurements = Measurements::default();
    let result = probe.with_deadline(run_probe(probe, module, &mut measurements, out)).await;
    for (phase, seconds) in [("resolve", measurements.resolve_seconds), ("check", measurements.check_seconds)]
    {
        gauge(out, "probe_grpc_duration_seconds", &[("phase", phase)], seconds);
    }
    gauge(out, "probe_grpc_ssl", &[], f64::from(u8::from(measurements.tls_info.is_some())));
    gauge(out, "probe_grpc_status_code", &[], measurements.status_code.unwrap_or(UNAVAILABLE));
    for (index, state) in SERVING_STATUSES.iter().enumerate() {
        let value = f64::from(u8::from(measurements.serving_status == Some(index)));
        gauge(out, "probe_grpc_healthcheck_response", &[("serving_status", state)], value);
    }
    if let Some(tls_info) = &measurements.tls_info {
        certificate::write_metrics(tls_info, out);
    }
    result?;
    match (measurements.status_code, measurements.serving_status) {
        (Some(0.0), Some(1)) => Ok(()),
        (Some(0.0), state) => Err(format!(
            "the service is {}",
            state.map_or("in an unknown state", |index| SERVING_STATUSES[index])
        )),
        (code, _) => Err(format!("the server returned gRPC status code {}", code.unwrap_or(UNAVAILABLE))),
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
    let (address, seconds) =
        resolver::resolve(&host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out).await?;
    measurements.resolve_seconds = seconds;
    let start = Instant::now();
    let dialer = Dialer::new(&module.tls_config.config()).map_err(|error| error.to_string())?;
    let scheme = if module.tls { "https" } else { "http" };
    let url_host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
    let request = Request::post(format!("{scheme}://{url_host}:{port}/grpc.health.v1.Health/Check"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(grpc::frame(&HealthCheckRequest { service: module.service.clone() }.encode_to_vec())))
        .map_err(|error| error.to_string())?;
    let transport = Transport {
        dialer: &dialer,
        address,
        server_name: &host,
        alpn_protocols: &[b"h2"],
        deadline: probe.deadline,
    };
    let timed = transport.send(request).await?;
    measurements.tls_info = timed.tls_session;
    measurements.status_code = grpc::status_code(timed.response.headers()).map(f64::from);
    let body = timed.response.into_body().collect().await.map_err(|error| error.to_string())?;
    measurements.status_code =
        measurements.status_code.or_else(|| body.trailers().and_then(grpc::status_code).map(f64::from));
    let health = grpc::uncompressed_message(&body.to_bytes())
        .and_then(|message| HealthCheckResponse::decode(message).ok());
    let state = health.map(|health| usize::try_from(health.status).unwrap_or_default());
    measurements.serving_status = state.map(|state| state.min(SERVING_STATUSES.len() - 1));
    measurements.check_seconds = start.elapsed().as_secs_f64();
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
