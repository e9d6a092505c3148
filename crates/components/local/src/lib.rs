//! The `local.*` components, which read from the local file system. Each has its own file and one entry in
//! [`COMPONENTS`].

pub mod file;
pub mod file_match;

use component::{Registration, Replicas};

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<file::LocalFile>(Replicas::Local),
    Registration::of::<component::discovery::DiscoveryComponent<file_match::FileMatch>>(Replicas::Local),
];
