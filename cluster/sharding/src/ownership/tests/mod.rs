//! Scenarios with a few machines and no delays, one per rule. The simulation covers arbitrary schedules.

mod bounds;
mod claiming;
mod fence;
mod granting;
mod knowing;
mod leaving;
mod rig;
