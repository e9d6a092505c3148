//! Queues, acknowledgments and failures of backends.

mod acknowledgments;
mod delivery_reports;
mod durability;
mod pushed_metrics;
mod queue;
mod rollouts_of_signals;
mod tenant_routing;
