//! Safe wrappers for the functions of librdkafka and OpenSSL that rdkafka does not wrap. This module contains
//! all `unsafe` code of the crate.

#![allow(unsafe_code)]

mod all_groups;
mod fetch_queue;
mod handshake;
mod memory_charge;
mod requests;

use std::borrow::Cow;
use std::ffi::{CStr, c_char, c_int};
use std::sync::Arc;
use std::time::Duration;

use rdkafka::TopicPartitionList;
use rdkafka::bindings as sys;
use rdkafka::consumer::Consumer as _;
use rdkafka::producer::Producer as _;

pub(crate) use self::all_groups::{GroupKind, list_all_groups};
pub(crate) use self::fetch_queue::{FetchQueue, Queued};
pub(crate) use self::handshake::Handshake;
pub(crate) use self::memory_charge::MemoryCharge;
pub(crate) use self::requests::{Membership, Offsets, Request};
use crate::client::{Context, NativeConsumer, NativeProducer};

// librdkafka contains a client for Windows authentication, whose library rdkafka-sys does not link.
#[cfg(windows)]
#[link(name = "secur32")]
unsafe extern "C" {}

/// A consumer or a producer.
pub(crate) trait AnyClient: Send + Sync {
    /// Returns the part that both have in common.
    fn base(&self) -> &rdkafka::client::Client<Context>;
}

impl AnyClient for NativeConsumer {
    fn base(&self) -> &rdkafka::client::Client<Context> {
        self.client()
    }
}

impl AnyClient for NativeProducer {
    fn base(&self) -> &rdkafka::client::Client<Context> {
        self.client()
    }
}

/// One of the library's queues. It keeps its client alive, because it must be destroyed first.
struct Queue {
    pointer: *mut sys::rd_kafka_queue_t,
    client: Arc<dyn AnyClient>,
}

impl Queue {
    fn new(client: Arc<dyn AnyClient>) -> Self {
        // SAFETY: the client is alive. The function aborts instead of returning null.
        let pointer = unsafe { sys::rd_kafka_queue_new(client.base().native_ptr()) };
        Self { pointer, client }
    }

    fn client_pointer(&self) -> *mut sys::rd_kafka_t {
        self.client.base().native_ptr()
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        // SAFETY: this value owns the queue, and the client is still alive.
        unsafe { sys::rd_kafka_queue_destroy(self.pointer) };
    }
}

/// Returns the ID that the group has given to a consumer, or an empty string.
pub(crate) fn member_id(consumer: &NativeConsumer) -> String {
    let client = consumer.base().native_ptr();

    // SAFETY: the function returns null or a string that the caller must free.
    unsafe {
        let id = sys::rd_kafka_memberid(client);
        let copy = text(id).into_owned();
        sys::rd_kafka_mem_free(client, id.cast());
        copy
    }
}

/// Makes the C allocator return freed blocks of at least `bytes` to the system. By default, glibc keeps twice
/// the largest response so far for each of the library's threads.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) fn release_blocks_above(bytes: usize) {
    const M_TRIM_THRESHOLD: c_int = -1;
    const M_MMAP_THRESHOLD: c_int = -3;
    /// glibc ignores a larger threshold.
    const MAX_BYTES: usize = 32 << 20;

    // SAFETY: the signature is that of malloc.h, and the function validates its arguments.
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }

    let threshold = bytes.min(MAX_BYTES) as c_int;
    mallopt(M_MMAP_THRESHOLD, threshold);
    mallopt(M_TRIM_THRESHOLD, 2 * threshold);
}

/// The allocators of other platforms have no such setting.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn release_blocks_above(_bytes: usize) {}

/// Returns the metadata of each offset in a list. rdkafka panics if that is not UTF-8.
pub(crate) fn offset_metadata(list: &TopicPartitionList) -> impl Iterator<Item = &[u8]> {
    // SAFETY: the list owns its elements and their metadata.
    unsafe {
        let elements = slice((*list.ptr()).elems, list.count());
        elements.iter().map(|element| slice(element.metadata.cast::<u8>(), element.metadata_size))
    }
}

/// Converts a string that may be null or not UTF-8.
///
/// # Safety
/// `pointer` must be null, or point to a NUL-terminated string that outlives the result.
unsafe fn text<'a>(pointer: *const c_char) -> Cow<'a, str> {
    if pointer.is_null() {
        return Cow::Borrowed("");
    }

    // SAFETY: the caller's guarantee.
    unsafe { CStr::from_ptr(pointer) }.to_string_lossy()
}

/// Converts an array that may be null.
///
/// # Safety
/// `pointer` must be null, or point to `len` elements that outlive the result.
unsafe fn slice<'a, T>(pointer: *const T, len: usize) -> &'a [T] {
    if pointer.is_null() {
        return &[];
    }

    // SAFETY: the caller's guarantee.
    unsafe { std::slice::from_raw_parts(pointer, len) }
}

fn timeout_ms(timeout: Duration) -> c_int {
    c_int::try_from(timeout.as_millis()).unwrap_or(c_int::MAX)
}
