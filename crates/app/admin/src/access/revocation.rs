//! Ends a streaming response once its request would no longer be admitted.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use futures_util::{StreamExt as _, stream};

use super::{Evidence, Policy};

/// How often an idle stream is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Policy {
    /// Checks the admission again before each chunk of a body that is still being produced. The body ends
    /// with an error, so that a partial download does not look complete.
    pub(crate) fn while_admitted(self: &Arc<Self>, evidence: Evidence, body: Body) -> Body {
        if body.size_hint().exact().is_some() {
            return body;
        }

        let state = (self.clone(), evidence, body.into_data_stream());
        Body::from_stream(stream::try_unfold(state, async |(policy, evidence, mut chunks)| {
            loop {
                let next = tokio::time::timeout(CHECK_INTERVAL, chunks.next()).await;
                if policy.admit(&evidence).is_err() {
                    return Err(axum::Error::new(io::Error::from(io::ErrorKind::PermissionDenied)));
                }
                if let Ok(chunk) = next {
                    return Ok(chunk.transpose()?.map(|chunk| (chunk, (policy, evidence, chunks))));
                }
            }
        }))
    }
}
