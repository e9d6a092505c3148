//! Queues, acknowledgments and failures of backends.

mod chain;
mod durability;
mod impaired_node;
mod late_return;
mod misbehaving_endpoints;
mod out_of_order;
mod relay;
