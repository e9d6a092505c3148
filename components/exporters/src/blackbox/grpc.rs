//! The `grpc` prober, which calls the gRPC health checking service
//! (<https://github.com/grpc/grpc/blob/master/doc/health-checking.md>).

use std::time::Instant;

use component::exporter::Families;
use http::Request;
use http_body_util::{BodyExt as _, Full};
use net::{Dialer, Secured, grpc};
use prost::Message as _;

use super::config::Grpc;
use super::exchange::Way;
use super::{Probe, certificate, gauge, place};

/// The serving statuses, indexed by their enum value.
const STATES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];
/// The gRPC status code for an unreachable server.
const UNAVAILABLE: f64 = 14.0;

/// The measurements taken so far.
#[derive(Default)]
struct Seen {
    resolve: f64,
    check: f64,
    code: Option<f64>,
    state: Option<usize>,
    secured: Option<Secured>,
}

pub async fn run(probe: &Probe<'_>, module: &Grpc, out: &mut Families) -> Result<(), String> {
    let mut seen = Seen::default();
    let result = probe.within(ask(probe, module, &mut seen, out)).await;
    for (phase, seconds) in [("resolve", seen.resolve), ("check", seen.check)] {
        gauge(out, "probe_grpc_duration_seconds", &[("phase", phase)], seconds);
    }
    gauge(out, "probe_grpc_ssl", &[], f64::from(u8::from(seen.secured.is_some())));
    gauge(out, "probe_grpc_status_code", &[], seen.code.unwrap_or(UNAVAILABLE));
    for (at, state) in STATES.iter().enumerate() {
        let value = f64::from(u8::from(seen.state == Some(at)));
        gauge(out, "probe_grpc_healthcheck_response", &[("serving_status", state)], value);
    }
    if let Some(secured) = &seen.secured {
        certificate::show(secured, out);
    }
    result?;
    match (seen.code, seen.state) {
        (Some(0.0), Some(1)) => Ok(()),
        (Some(0.0), state) => {
            Err(format!("the service is {}", state.map_or("in an unknown state", |at| STATES[at])))
        }
        (code, _) => Err(format!("the server returned gRPC status code {}", code.unwrap_or(UNAVAILABLE))),
    }
}

async fn ask(probe: &Probe<'_>, module: &Grpc, seen: &mut Seen, out: &mut Families) -> Result<(), String> {
    let target = probe.target.trim_start_matches("http://").trim_start_matches("https://");
    let target = target.split('/').next().unwrap_or(target);
    let (host, port) = crate::host_and_port(target, if module.tls { 443 } else { 80 })?;
    let (address, seconds) =
        place::resolve(&host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out).await?;
    seen.resolve = seconds;
    let start = Instant::now();
    let dialer = Dialer::new(&module.tls_config.config()).map_err(|error| error.to_string())?;
    let scheme = if module.tls { "https" } else { "http" };
    let shown = if host.contains(':') { format!("[{host}]") } else { host.clone() };
    let request = Request::post(format!("{scheme}://{shown}:{port}/grpc.health.v1.Health/Check"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(grpc::frame(&Check { service: module.service.clone() }.encode_to_vec())))
        .map_err(|error| error.to_string())?;
    let way = Way { dialer: &dialer, address, name: &host, offered: &[b"h2"], deadline: probe.deadline };
    let exchanged = way.ask(request).await?;
    seen.secured = exchanged.secured;
    seen.code = grpc::status_code(exchanged.response.headers()).map(f64::from);
    let body = exchanged.response.into_body().collect().await.map_err(|error| error.to_string())?;
    seen.code = seen.code.or_else(|| body.trailers().and_then(grpc::status_code).map(f64::from));
    let checked =
        grpc::uncompressed_message(&body.to_bytes()).and_then(|message| Checked::decode(message).ok());
    let state = checked.map(|checked| usize::try_from(checked.status).unwrap_or_default());
    seen.state = state.map(|state| state.min(STATES.len() - 1));
    seen.check = start.elapsed().as_secs_f64();
    Ok(())
}

/// A `HealthCheckRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct Check {
    #[prost(string, tag = "1")]
    service: String,
}

/// A `HealthCheckResponse`.
#[derive(Clone, PartialEq, prost::Message)]
struct Checked {
    #[prost(int32, tag = "1")]
    status: i32,
}
