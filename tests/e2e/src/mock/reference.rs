//! Runs the applications and the backends of the reference installation as pods.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use http::StatusCode;
use loadtest::clock::parse_duration;
use rig::reference::{Application, Backend, FleetOptions, Source, Workload};

use super::server::{Handler, serve};

/// Serves what the application has emitted, as JSON.
pub const MANIFEST_PATH: &str = "/manifest";

#[derive(Args)]
pub struct ApplicationOptions {
    /// The pod, as NAMESPACE/SERVICE/POD
    #[arg(long)]
    origin: String,
    /// The time between scrapes, and between exports
    #[arg(long, value_parser = parse_duration)]
    interval: Duration,
    /// The base URL of the OTLP receiver
    #[arg(long)]
    receiver: String,
}

pub async fn run_application(options: &ApplicationOptions) -> Result<()> {
    let FleetOptions { seed, series, exported_items, lines_per_second, .. } = FleetOptions::default();
    let sources = Source::ALL.to_vec();
    let workload =
        Workload { seed, sources, series, exported_items, lines_per_second, interval: options.interval };
    let application = Arc::new(Application::new(options.origin.as_str().into(), workload));

    let served = Arc::clone(&application);
    let handler: Handler = Arc::new(move |_, request| match request.uri().path() {
        "/metrics" => Ok((StatusCode::OK, served.scrape())),
        MANIFEST_PATH => Ok((StatusCode::OK, serde_json::to_string(&served.manifest())?)),
        _ => Ok((StatusCode::NOT_FOUND, String::new())),
    });

    let logger = Arc::clone(&application);
    tokio::spawn(async move { logger.log(|line| writeln!(std::io::stdout(), "{line}")).await });

    // The exports omit the pod's address, so the receiver has to identify the pod by its connection.
    tokio::spawn(application.export(options.receiver.clone(), None));
    serve(8080, None, handler).await
}

pub async fn run_backends(ports: &[u16]) -> Result<()> {
    let mut backends = Vec::new();
    for &port in ports {
        backends.push(Backend::listen((Ipv4Addr::UNSPECIFIED, port).into(), Arc::default()).await?);
    }
    std::future::pending().await
}
