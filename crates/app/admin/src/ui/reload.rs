//! The response to the reload button. The script shows its outcome above the open page.

use axum::http::header::REFERER;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::Response;
use component::Requester;
use node_state::numbers::count;
use runtime::{Findings, LoadError, LoadReport};
use syntax::{Severity, Sources};

use super::page::{Page, Part, State, link};
use super::{PageRequest, frame, respond, truncation};
use crate::Api;
use crate::access::Caller;

/// Renders the outcome of a reload, which was requested at `uri`.
pub(crate) fn response(
    api: &Api,
    caller: Caller,
    uri: &Uri,
    headers: &HeaderMap,
    outcome: &Result<LoadReport, LoadError>,
) -> Response {
    let base = uri.path().trim_end_matches("/-/reload");
    let referrer = headers.get(REFERER).and_then(|page| page.to_str().ok()?.parse::<Uri>().ok());
    let previous = referrer.as_ref().and_then(|page| page.path_and_query()?.as_str().strip_prefix(base));
    // Two slashes would lead to another host.
    let back = link(format!("/{}", previous.unwrap_or_default().trim_start_matches(['/', '\\'])), "Back");

    let mut parts = vec![describe(api, caller, outcome), Part::Text(vec![back])];
    truncation::truncate_parts(&mut parts);

    let page = Page { title: "Reload".to_owned(), parts };
    let status = if outcome.is_ok() { StatusCode::OK } else { StatusCode::BAD_REQUEST };
    let html = frame::render(api, &PageRequest::new(uri, base), &page);
    respond(status, "text/html; charset=utf-8", html, headers)
}

fn describe(api: &Api, caller: Caller, outcome: &Result<LoadReport, LoadError>) -> Part {
    let mut findings = match outcome {
        Ok(LoadReport { warnings: findings, .. })
        | Err(LoadError::Rejected(findings) | LoadError::Degraded(findings)) => findings.clone(),
        Err(_) => Findings::default(),
    };
    if outcome.is_ok() {
        // The report of a load omits the settings that have no effect.
        let notices = api.controller.notices().into_iter().map(|notice| notice.diagnostic);
        findings.diagnostics.extend(notices.filter(|notice| notice.severity == Severity::Warning));
    }

    let (state, result) = match outcome {
        Ok(report) if findings.diagnostics.is_empty() => (
            State::Healthy,
            format!("reloaded its configuration, and runs {}", count(report.components, "component")),
        ),
        Ok(_) => {
            let warnings = count(findings.diagnostics.len(), "warning");
            (State::Degraded, format!("reloaded its configuration with {warnings}"))
        }
        Err(error) if error.is_applied() => {
            (State::Unhealthy, "reloaded its configuration with errors".to_owned())
        }
        Err(_) => (State::Unhealthy, "rejected the new configuration, and keeps the previous one".to_owned()),
    };
    // Excerpts mask secrets only by their names, which suffices for a caller that could read the files.
    if caller.requester() != Requester::Owner {
        findings.sources = Sources::new();
    }
    let output = match outcome {
        Err(error) if findings.diagnostics.is_empty() => error.to_string(),
        _ => findings.render_plain(),
    };

    Part::Outcome { state, title: format!("{} {result}", api.name), output }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestNode;

    #[tokio::test]
    async fn only_the_local_owner_gets_excerpts() {
        let node = TestNode::start("").await;
        let source = runtime::Source::text("config.alloy", "// login hunter2\nno.such \"a\" { }");
        let outcome = node.api.controller.load(source).await;

        for (caller, has_excerpt) in [(Caller::OWNER, true), (Caller::default(), false)] {
            let Part::Outcome { title, output, .. } = describe(&node.api, caller, &outcome) else { panic!() };

            assert!(title.starts_with("node rejected") && output.contains("config.alloy:2:1"), "{output}");
            assert_eq!(output.contains("2 | no.such") || output.contains("hunter2"), has_excerpt, "{output}");
        }
    }
}
