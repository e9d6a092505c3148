//! `/api/v1/cluster/log-sources`: the files, containers and other logs that the nodes read.

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse, Response};
use node_state::log_sources::{LogSourceFilter, LogSourceListing, LogSourceState, MAX_LISTED, cluster_wide};
use node_state::peer_query;
use serde_json::json;

use crate::{Api, bad_request, respond_on_data_runtime, success_with_warnings};

/// The number of sources in a response without `limit`.
const DEFAULT_LIMIT: usize = 100;

/// Handles `/api/v1/cluster/log-sources`.
pub(crate) async fn list(State(api): State<Api>, RawQuery(query): RawQuery) -> Response {
    let (filter, offset) = match parse_query(query.as_deref().unwrap_or_default()) {
        Ok(parsed) => parsed,
        Err(error) => return bad_request(&error),
    };

    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move {
        let (listing, missing) = cluster_wide(&api, &filter).await;
        let LogSourceListing { total, failed, unread_bytes, sources, mut warnings, .. } = listing;
        warnings.extend(missing.iter().map(peer_query::partial_warning));
        let sources = sources.get(offset..).unwrap_or_default();

        let body =
            json!({ "total": total, "failed": failed, "unreadBytes": unread_bytes, "sources": sources });
        Json(success_with_warnings(body, warnings)).into_response()
    })
    .await
}

/// Returns the filter and the offset.
fn parse_query(query: &str) -> Result<(LogSourceFilter, usize), String> {
    let mut filter = LogSourceFilter::default();
    let mut offset = 0;
    let mut limit = DEFAULT_LIMIT;

    for (name, value) in url::form_urlencoded::parse(query.as_bytes()).filter(|(_, value)| !value.is_empty())
    {
        let number = || value.parse::<usize>().map_err(|_| format!("{name} must be a number; got {value:?}"));
        match &*name {
            "q" => filter.q = value.to_string(),
            "component" => filter.component = value.to_string(),
            "node" => filter.node = value.to_string(),
            "offset" => offset = number()?,
            "limit" => limit = number()?,
            "state" => {
                let invalid = || format!("state must be failed, missing, reading or inactive; got {value:?}");
                filter.state = Some(LogSourceState::from_name(&value).ok_or_else(invalid)?);
            }
            _ => {
                return Err(format!(
                    "unknown parameter {name:?}; use q, component, node, state, offset or limit"
                ));
            }
        }
    }

    filter.rows = offset.saturating_add(limit);
    if filter.rows > MAX_LISTED {
        return Err(format!(
            "offset and limit must add up to at most {MAX_LISTED}; use a filter for the rest"
        ));
    }
    Ok((filter, offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_selects_words_and_a_state() {
        let (filter, offset) = parse_query("q=CART+forbidden&state=failed&offset=5").unwrap();

        assert_eq!((&*filter.q, filter.state), ("CART forbidden", Some(LogSourceState::Failed)));
        assert_eq!((offset, filter.rows), (5, 5 + DEFAULT_LIMIT));
    }

    #[test]
    fn invalid_queries_are_rejected() {
        for query in ["state=down", "limit=-1", "offset=5000", "limit=18446744073709551615", "path=/a"] {
            assert!(parse_query(query).is_err(), "{query}");
        }
    }
}
