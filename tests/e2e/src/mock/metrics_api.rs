//! A mock of KEDA's `metrics-api` scaler, which provides the load signal to the real HPA controller.

use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use http::{StatusCode, Uri};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};

use super::server::{Handler, serve};

const API_VERSION: &str = "external.metrics.k8s.io/v1beta1";
const METRIC: &str = "collector_scale_load_ratio";
const TIMEOUT: Duration = Duration::from_secs(5);

pub async fn run(url: Uri) -> Result<()> {
    let identity = rcgen::generate_simple_self_signed(["metrics-api".to_owned()])?;
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    #[expect(deprecated, reason = "a mock needs no post-quantum key exchange")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key.into())?;
    let handler: Handler = Arc::new(move |_, request| {
        let kind = "ExternalMetricValueList";
        let body = match request.uri().path().strip_prefix(&format!("/apis/{API_VERSION}")) {
            Some("") => json!({
                "kind": "APIResourceList",
                "apiVersion": "v1",
                "groupVersion": API_VERSION,
                "resources": [{"name": METRIC, "namespaced": true, "kind": kind, "verbs": ["get"]}],
            }),
            Some(path) if path.ends_with(METRIC) => json!({
                "kind": kind,
                "apiVersion": API_VERSION,
                "items": [{"metricName": METRIC, "value": format!("{:.0}m", fetch_load(&url)? * 1000.0)}],
            }),
            _ => return Ok((StatusCode::NOT_FOUND, String::new())),
        };
        Ok((StatusCode::OK, body.to_string()))
    });
    serve(8443, Some(Arc::new(tls).into()), handler).await
}

fn fetch_load(url: &Uri) -> Result<f64> {
    let authority = url.authority().context("the URL has no host")?.as_str();
    let address = authority.to_socket_addrs()?.next().context("the host has no address")?;
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let path = url.path_and_query().context("the URL has no path")?.as_str();
    let body: Value = serde_json::from_str(&crate::proxy::get(stream, authority, path)?)?;
    let load = body["load"].as_f64().with_context(|| format!("the response has no field `load`: {body}"))?;
    println!("load={load}");
    Ok(load)
}
