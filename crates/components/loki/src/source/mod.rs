//! The `loki.source.*` components.

pub mod api;
pub mod awsfirehose;
pub mod azure_event_hubs;
pub mod cloudflare;
pub mod docker;
pub mod file;
pub mod gcplog;
pub mod gelf;
pub mod heroku;
pub mod journal;
pub mod kafka;
pub mod kubernetes;
pub mod kubernetes_events;
pub mod podlogs;
pub mod remote;
pub mod syslog;
pub mod windowsevent;

/// Returns the environment variables that select a cloud API. Tests replace them with a service.
fn environment(setup: &component::Setup) -> net::Environment {
    let service = setup.services().get::<net::Environment>();
    service.as_deref().cloned().unwrap_or_default()
}
