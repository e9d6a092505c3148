//! Reports the log positions of Alloy that no component has taken over. Their logs are repeated or not read.

use std::sync::Arc;
use std::time::Duration;

use alloy_positions::{Inventory, Unused, UnusedCause};

/// How long components may take to load their configuration and to discover their logs.
const DISCOVERY_TIME: Duration = Duration::from_secs(60);
/// The number of files that are reported singly. A `foreach` can leave one for each item.
const MAX_REPORTED: usize = 20;

/// Logs the unused positions once the components have had time to use them, or when `stopped` completes.
pub async fn report(inventory: Arc<Inventory>, stopped: impl Future<Output = ()>) {
    // Both outcomes end the wait.
    let _ = tokio::time::timeout(DISCOVERY_TIME, stopped).await;
    let unused = tokio::task::spawn_blocking(move || inventory.unused()).await.unwrap_or_default();

    for Unused { file, owner, cause } in unused.iter().take(MAX_REPORTED) {
        let cause = match cause {
            UnusedCause::Logs { count, example } => {
                format!(
                    "no component with this ID reads {count} of its files with the same labels, such as {example}"
                )
            }
            UnusedCause::All => "no component with this ID has resumed any of its logs".to_owned(),
            UnusedCause::Unreadable(error) => format!("failed to read the file: {error}"),
        };
        tracing::warn!(
            file = %file.display(),
            alloy_component = owner,
            cause,
            "log positions of Alloy were not taken over; lines may be repeated or missing"
        );
    }
    if unused.len() > MAX_REPORTED {
        tracing::warn!(
            files = unused.len() - MAX_REPORTED,
            "further log positions of Alloy were not taken over"
        );
    }
}
