//! The rigs with which the project tests the collector itself: chaos and endurance tests, the reference
//! installation and mocks of backends. They build on `loadtest`, and are not part of the collector.

pub mod aggregation;
pub mod backends;
pub mod chaos;
pub mod comparison;
pub mod endurance;
pub mod history;
pub mod reference;
