//! `/debug/pprof`: CPU and heap profiles of the collector, at the paths of Go's `net/http/pprof`.

mod encode;
mod index;

use std::time::{Duration, SystemTime};

use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use libdeflater::{CompressionLvl, Compressor};
use profiler::CpuProfileError;
use serde::Deserialize;
use tokio::sync::{Semaphore, oneshot};

use crate::Api;
use encode::{Samples, Unit};
pub use index::index;

/// The default duration of a CPU profile, as in Go.
const DEFAULT_SECONDS: u64 = 30;
const MAX_SECONDS: u64 = 600;

const CPU_TYPES: &[Unit] = &[("samples", "count"), ("cpu", "nanoseconds")];
const HEAP_TYPES: &[Unit] = &[
    ("alloc_objects", "count"),
    ("alloc_space", "bytes"),
    ("inuse_objects", "count"),
    ("inuse_space", "bytes"),
];
const CONTENTION_TYPES: &[Unit] = &[("contentions", "count"), ("delay", "nanoseconds")];
const GOROUTINE_TYPES: &[Unit] = &[("goroutine", "count")];

/// Limits memory use by building one heap profile at a time. Further requests wait.
static HEAP_PERMIT: Semaphore = Semaphore::const_new(1);

/// The query parameters. Go's `gc` is accepted and ignored, because a heap profile is always current.
#[derive(Deserialize)]
pub struct ProfileQuery {
    seconds: Option<String>,
    debug: Option<String>,
}

/// Handles `/debug/pprof/{name}`.
pub async fn profile(
    State(api): State<Api>,
    Path(name): Path<String>,
    Query(query): Query<ProfileQuery>,
) -> Response {
    if query.debug.is_some_and(|debug| debug != "0") {
        let message = "text profiles are not supported; remove the debug parameter and use go tool pprof";
        return error(StatusCode::BAD_REQUEST, message);
    }
    match name.as_str() {
        "profile" => cpu(&api, query.seconds.as_deref()).await,
        "heap" | "allocs" if query.seconds.is_some() => {
            let message =
                "heap profiles do not support seconds; compare two profiles with go tool pprof -base";
            error(StatusCode::BAD_REQUEST, message)
        }
        "heap" => heap(&api, "inuse_space").await,
        "allocs" => heap(&api, "alloc_space").await,
        // `pyroscope.scrape` requests these by default, and an error would mark the target as down.
        "block" | "mutex" => respond(empty(CONTENTION_TYPES)),
        "goroutine" => respond(empty(GOROUTINE_TYPES)),
        _ => error(StatusCode::NOT_FOUND, "unknown profile; use profile, heap or allocs"),
    }
}

async fn cpu(api: &Api, seconds: Option<&str>) -> Response {
    let seconds = seconds.map_or(Ok(DEFAULT_SECONDS), str::parse);
    let Some(seconds) = seconds.ok().filter(|seconds| (1..=MAX_SECONDS).contains(seconds)) else {
        return error(
            StatusCode::BAD_REQUEST,
            &format!("seconds must be an integer from 1 to {MAX_SECONDS}"),
        );
    };
    let (sender, receiver) = oneshot::channel();
    // If the client disconnects, the receiver is dropped and the recording stops.
    api.data_runtime.spawn_blocking(move || {
        let response = record_cpu(Duration::from_secs(seconds), &|| sender.is_closed());
        let _ = sender.send(response);
    });
    receiver.await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

fn record_cpu(duration: Duration, is_cancelled: &dyn Fn() -> bool) -> Response {
    let started = SystemTime::now();
    match profiler::cpu_profile(duration, is_cancelled) {
        // The client has disconnected, so skip the symbolization.
        Ok(_) if is_cancelled() => StatusCode::REQUEST_TIMEOUT.into_response(),
        Ok(profile) => respond(Samples {
            types: CPU_TYPES,
            default_type: "",
            period: (("cpu", "nanoseconds"), profiler::CPU_PERIOD.as_nanos() as u64),
            started,
            duration,
            comment: None,
            samples: profile
                .into_iter()
                .map(|(stack, sample)| (stack, vec![sample.count, sample.nanos]))
                .collect(),
        }),
        Err(CpuProfileError::Busy) => {
            error(StatusCode::CONFLICT, "another CPU profile is being recorded; retry when it has finished")
        }
        Err(CpuProfileError::NotSampling) => error(
            StatusCode::NOT_IMPLEMENTED,
            "CPU sampling is unavailable on this system; see the warning in the startup log",
        ),
    }
}

async fn heap(api: &Api, default_type: &'static str) -> Response {
    let permit = HEAP_PERMIT.acquire().await;
    let task = api.data_runtime.spawn_blocking(move || {
        // The task holds the permit, because it continues if the client disconnects.
        let _permit = permit;
        let samples = profiler::heap_profile().into_iter().map(|(stack, sample)| {
            (
                stack,
                vec![
                    sample.allocated_objects,
                    sample.allocated_bytes,
                    sample.live_objects,
                    sample.live_bytes,
                ],
            )
        });
        respond(Samples {
            types: HEAP_TYPES,
            default_type,
            period: (("space", "bytes"), profiler::HEAP_STACK_INTERVAL),
            started: SystemTime::now(),
            duration: Duration::ZERO,
            comment: None,
            samples: samples.collect(),
        })
    });
    task.await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

fn empty(types: &'static [Unit]) -> Samples {
    Samples {
        types,
        default_type: "",
        period: (types[0], 1),
        started: SystemTime::now(),
        duration: Duration::ZERO,
        comment: Some("This profile is specific to the Go runtime, and is always empty in the collector."),
        samples: Vec::new(),
    }
}

/// Symbolizes, encodes and compresses a profile.
fn respond(samples: Samples) -> Response {
    let names = profiler::symbolize(&samples.addresses());
    let encoded = samples.encode(&names);
    let mut compressor = Compressor::new(CompressionLvl::default());
    let mut body = vec![0; compressor.gzip_compress_bound(encoded.len())];
    let Ok(length) = compressor.gzip_compress(&encoded, &mut body) else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    body.truncate(length);
    ([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response()
}

/// Returns an error response. `go tool pprof` prints its message only if it has the `X-Go-Pprof` header.
fn error(status: StatusCode, message: &str) -> Response {
    (status, [("x-go-pprof", "1")], format!("{message}\n")).into_response()
}
