//! The sources of the matrix: how each is configured and fed, and why a rule does not apply to it.
//!
//! The exemptions that follow from the kind of input are those of [`Input`](super::driver::Input).

mod kafka;
mod local;
mod remote;
mod requests;
mod sockets;

use super::driver::{Driver, Exemption};

const INVALID_MESSAGES: &str = "collector_receiver_invalid_messages_total";
const WHOLE_RECORDS: Exemption = Exemption("the protocol delimits every record, so none is held");
const NO_RECORDS: Exemption = Exemption("each poll measures one state, so there are no records");

/// Sources that only accept their arguments, and read nothing.
const UNIMPLEMENTED_SOURCES: &[&str] = &["loki.source.windowsevent"];

/// Returns all drivers. A source has one for each kind of input that it reads with different code.
pub(super) fn drivers() -> impl Iterator<Item = &'static Driver> {
    [requests::DRIVERS, sockets::DRIVERS, local::DRIVERS, remote::DRIVERS, kafka::DRIVERS]
        .into_iter()
        .flatten()
}

/// Returns whether a source has a driver or is deliberately without one.
pub(super) fn contains(component: &str) -> bool {
    drivers().any(|driver| driver.component == component) || UNIMPLEMENTED_SOURCES.contains(&component)
}
