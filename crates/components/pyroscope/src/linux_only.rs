//! The components that compile only on Linux. `linux_only_stubs.rs` replaces this module elsewhere.

use component::{Registration, Replicas};

use crate::{ebpf, java};

pub const EBPF: Registration = Registration::of::<ebpf::Ebpf>(Replicas::Local);
pub const JAVA: Registration = Registration::of::<java::Java>(Replicas::Local);
