//! Replaces `linux_only.rs` on other platforms. Only the arguments are compiled, so that configurations are
//! still checked.

#![allow(dead_code)] // Only the Linux implementations call the methods of the arguments.

#[path = "ebpf/arguments.rs"]
mod ebpf;
#[path = "java/arguments.rs"]
mod java;

use component::{NoExports, Registration, Replicas};

pub const EBPF: Registration =
    Registration::without_implementation::<ebpf::Arguments, NoExports>("pyroscope.ebpf", Replicas::Local);
pub const JAVA: Registration =
    Registration::without_implementation::<java::Arguments, NoExports>("pyroscope.java", Replicas::Local);
