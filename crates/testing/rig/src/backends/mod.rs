//! Mocks of the backends in `docs/guides/backends.md`. Each backend is a row of [`PROFILES`], and
//! [`BackendMock`] enforces a row.

pub mod credentials;
mod items;
mod limits;
mod mock;
mod profile;
mod table;
#[cfg(test)]
mod tests;
mod validator;

pub use limits::Quota;
pub use mock::{BackendMock, RejectionCause, Store, Violations};
pub use profile::{Credential, Intake, Limit, Profile, Reply, Rule, UNKNOWN_TEXT, Unit, Validation};
pub use table::PROFILES;
