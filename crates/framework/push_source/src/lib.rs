//! The base for components that receive pushed data.

mod acknowledgment;
mod datagrams;
mod expansion;
mod json_item;
mod json_repair;
mod listeners;
mod push;
mod rejection;
mod retries;
mod working_memory;

pub use acknowledgment::{ACK_TIMEOUT, AckPolicy, Acknowledgment, Unstored};
pub use datagrams::DatagramSocket;
pub use expansion::{check_repeated_labels, count_json_items};
pub use json_item::JsonItem;
pub use listeners::{Listener, Listeners};
pub use push::{Push, PushComponent, PushHealth, PushState};
pub use rejection::{Rejection, text_response};
pub use retries::{PendingRequest, RequestKey, Retries};
pub use working_memory::WorkingMemory;
