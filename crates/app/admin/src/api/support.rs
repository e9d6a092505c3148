//! `/-/support`: an archive of diagnostic data without secrets. File names match Alloy's, and additional
//! files start with `collector`.

use std::io::{Cursor, Write as _};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::{Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::TryStreamExt as _;
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::json;
use tower::ServiceExt as _;
use zip::ZipWriter;
use zip::result::ZipResult;
use zip::write::SimpleFileOptions;

use crate::response_memory::ResponseBuffer;
use crate::{Api, bad_request, respond_on_data_runtime};

/// The top-level directory of the archive.
const ARCHIVE_DIR: &str = "alloy-support-bundle";
/// The default and maximum of `duration`, the seconds between the two metrics snapshots.
const DEFAULT_DURATION_SECONDS: u64 = 5;
const MAX_DURATION_SECONDS: u64 = 30;
/// The routes to capture, and their file names.
const CAPTURED_ROUTES: [(&str, &str); 9] = [
    ("/metrics", "alloy-metrics-sample-end.txt"),
    ("/api/v0/web/components", "alloy-components.json"),
    ("/api/v0/web/peers", "alloy-peers.json"),
    ("/api/v1/targets", "collector-targets.json"),
    ("/api/v1/dropped", "collector-dropped.json"),
    ("/api/v1/problems", "collector-problems.json"),
    ("/api/v1/cluster/nodes", "collector-nodes.json"),
    ("/api/v1/cluster/delivery", "collector-delivery.json"),
    ("/debug/pprof", "pprof/threads.txt"),
];
/// The environment variables that affect the process. Proxy passwords are redacted.
const ENVIRONMENT_VARIABLES: [&str; 8] =
    ["HOSTNAME", "HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", "TZ"];

/// The query parameters.
#[derive(Deserialize)]
pub struct BundleQuery {
    duration: Option<String>,
}

/// Handles `/-/support`.
pub async fn bundle(State(api): State<Api>, Query(params): Query<BundleQuery>) -> Response {
    if !api.support_bundle_enabled {
        let reason = "support bundles are disabled by --server.http.disable-support-bundle\n";
        return (StatusCode::FORBIDDEN, reason).into_response();
    }
    let seconds = params.duration.as_deref().map_or(Ok(DEFAULT_DURATION_SECONDS), str::parse);
    let Some(seconds) = seconds.ok().filter(|seconds| (1..=MAX_DURATION_SECONDS).contains(seconds)) else {
        return bad_request(&format!(
            "duration must be a number of seconds from 1 to {MAX_DURATION_SECONDS}"
        ));
    };
    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move {
        match collect(&api, Duration::from_secs(seconds)).await.and_then(zip_files) {
            Ok(bundle) => {
                let name = "attachment; filename=\"alloy-support-bundle.zip\"";
                ([(header::CONTENT_TYPE, "application/zip"), (header::CONTENT_DISPOSITION, name)], bundle)
                    .into_response()
            }
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
        }
    })
    .await
}

/// Names and contents.
type Files = Vec<(String, Vec<u8>)>;

async fn collect(api: &Api, duration: Duration) -> ZipResult<Files> {
    let mut files = vec![("alloy-metrics-sample-start.txt".to_owned(), fetch_route(api, "/metrics").await)];
    tokio::time::sleep(duration).await;
    for (path, name) in CAPTURED_ROUTES {
        files.push((name.to_owned(), fetch_route(api, path).await));
    }
    let details = component_details(api).await.unwrap_or_else(error_json);
    let text = |name: &str, text: String| (name.to_owned(), syntax::redacted(&text, &[]).into_bytes());
    files.push(("collector-component-details.json".to_owned(), details));
    files.push(text("alloy-metadata.yaml", metadata()));
    files.push(text("alloy-runtime-flags.txt", std::env::args().skip(1).collect::<Vec<_>>().join("\n")));
    let variable = |name: &str| Some(format!("{name}={}", std::env::var(name).ok()?));
    let variables: Vec<String> = ENVIRONMENT_VARIABLES.into_iter().filter_map(variable).collect();
    files.push(text("alloy-environment.txt", variables.join("\n")));
    files.push(text("alloy-logs.txt", api.logging.latest().join("\n")));
    for (name, source) in api.controller.sources().iter() {
        let name =
            if name == "remotecfg" { "remote-config/remote.alloy".to_owned() } else { file_name(name) };
        files.push((format!("sources/{name}"), source.as_bytes().to_vec()));
    }
    Ok(files)
}

/// Returns a JSON object with the details of each component. Fails if it exceeds the memory budget.
async fn component_details(api: &Api) -> std::io::Result<Vec<u8>> {
    let mut buffer = ResponseBuffer::new(memory::budget());
    buffer.write_all(b"{")?;
    let mut separator = "";
    for component in api.controller.components() {
        let Some(detail) = api.controller.component(&component.id).await else { continue };
        write!(buffer, "{separator}{}:", json!(component.id))?;
        detail.write_json(&mut buffer)?;
        separator = ",";
    }
    buffer.write_all(b"}")?;
    Ok(buffer.into_vec())
}

fn error_json(error: std::io::Error) -> Vec<u8> {
    json!({ "error": error.to_string() }).to_string().into_bytes()
}

/// Returns the response body of a local route. Of too many targets, it lists the failing ones first.
async fn fetch_route(api: &Api, path: &str) -> Vec<u8> {
    let body = match read_route(api, path).await {
        Err(_) if path == "/api/v1/targets" => read_route(api, "/api/v1/targets?limit=500").await,
        body => body,
    };
    body.unwrap_or_else(error_json)
}

async fn read_route(api: &Api, path: &str) -> std::io::Result<Vec<u8>> {
    let request = Request::get(path).body(Body::empty()).map_err(std::io::Error::other)?;
    let response = match crate::routes(api.clone(), "", crate::Pprof::Enabled).oneshot(request).await {
        Ok(response) => response,
        Err(never) => match never {},
    };

    let mut chunks = response.into_body().into_data_stream();
    let mut buffer = ResponseBuffer::new(memory::budget());
    while let Some(chunk) = chunks.try_next().await.map_err(std::io::Error::other)? {
        buffer.write_all(&chunk)?;
    }
    Ok(buffer.into_vec())
}

fn metadata() -> String {
    let uptime = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    format!(
        "build_version: {}\nos: {}\narchitecture: {}\nuptime: {}\ntime: {}\n",
        crate::VERSION,
        std::env::consts::OS,
        std::env::consts::ARCH,
        uptime.split(' ').next().unwrap_or_default(),
        Timestamp::now()
    )
}

/// Converts a file name or URL to a path that cannot escape the archive.
fn file_name(name: &str) -> String {
    let is_safe = |segment: &&str| !["", ".", ".."].contains(segment);
    name.split(['/', '\\', ':']).filter(is_safe).collect::<Vec<_>>().join("/")
}

fn zip_files(files: Files) -> ZipResult<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in files {
        zip.start_file(format!("{ARCHIVE_DIR}/{name}"), SimpleFileOptions::default())?;
        zip.write_all(&content)?;
    }
    Ok(zip.finish()?.into_inner())
}
