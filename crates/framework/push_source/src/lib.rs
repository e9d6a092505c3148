//! The base for components that receive pushed data.

mod datagrams;
mod expansion;
mod listeners;
mod push;
mod refusal;

pub use datagrams::Datagrams;
pub use expansion::{check_repeated_labels, json_items};
pub use listeners::Listener;
pub use push::{Intake, Push, Pushing};
pub use refusal::{Refusal, text};
