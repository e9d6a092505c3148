//! The mocks that run as pods, so that they are reachable in any cluster.

mod client;
mod metrics_api;
mod receiver;
mod reference;
mod server;
mod target;
mod traces;

use anyhow::Result;
use clap::Subcommand;
pub use reference::MANIFEST_PATH;
pub use traces::TraceReport;

#[derive(Subcommand)]
pub enum Mock {
    /// Serve numbered scrapes on ports 8080 to 8082, and print numbered log lines.
    Target { namespace: String, pod: String },
    /// Accept remote write and Loki pushes on port 8080, and record the data of the namespace's targets.
    Receiver { namespace: String },
    /// Serve the field `load` of a URL as an external metric on port 8443, as KEDA does.
    MetricsApi { url: http::Uri },
    /// Emit the items of one pod of the reference installation, and serve its metrics on port 8080.
    ReferenceApplication(reference::ApplicationOptions),
    /// Accept all protocols on each port, and record the reference installation's items.
    ReferenceBackends { ports: Vec<u16> },
    /// Send split traces to a Service, and accept the sampled traces and span metrics on port 8080.
    Traces { service: String },
    /// Print the status of a GET request for each path, and exit.
    Client(client::Options),
}

impl Mock {
    /// Runs the mock. All but the client run until the process is killed.
    pub fn run(&self) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        match self {
            Self::Target { namespace, pod } => runtime.block_on(target::run(namespace, pod)),
            Self::Receiver { namespace } => runtime.block_on(receiver::run(namespace)),
            Self::MetricsApi { url } => runtime.block_on(metrics_api::run(url.clone())),
            Self::ReferenceApplication(options) => runtime.block_on(reference::run_application(options)),
            Self::ReferenceBackends { ports } => runtime.block_on(reference::run_backends(ports)),
            Self::Traces { service } => runtime.block_on(traces::run(service.clone())),
            Self::Client(options) => client::run(options),
        }
    }
}
