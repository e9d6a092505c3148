//! The shape of components that listen for what others push.

mod datagrams;
mod listeners;
mod push;
mod refusal;

pub use datagrams::Datagrams;
pub use listeners::Listener;
pub use push::{Intake, Push, Pushing};
pub use refusal::{Refusal, text};
