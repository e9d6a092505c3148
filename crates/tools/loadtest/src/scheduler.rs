//! Runs the timed steps of load tests, chaos tests and simulations. It also works in tokio's paused time.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

/// Performs steps that are sorted by their time from now. Awaiting a step begins it and yields the rest of
/// its work. Steps begin one at a time and in order, while their work overlaps. The first error cancels all.
pub async fn perform<Begin, Work, E>(steps: Vec<(Duration, Begin)>) -> Result<(), E>
where
    Begin: Future<Output = Result<Work, E>>,
    Work: Future<Output = Result<(), E>>,
{
    let started = Instant::now();
    let mut running = FuturesUnordered::<Work>::new();

    for (at, begin) in steps {
        let mut next = std::pin::pin!(async {
            sleep_until(started + at).await;
            begin.await
        });

        let work = loop {
            tokio::select! {
                biased;
                finished = running.try_next(), if !running.is_empty() => { finished?; }
                work = &mut next => break work?,
            }
        };
        running.push(work);
    }

    while running.try_next().await?.is_some() {}
    Ok(())
}

/// Like [`perform`], for steps that need no preparation.
pub async fn start_at<Work, E>(steps: Vec<(Duration, Work)>) -> Result<(), E>
where
    Work: Future<Output = Result<(), E>>,
{
    let steps: Vec<_> = steps.into_iter().map(|(at, work)| (at, std::future::ready(Ok(work)))).collect();
    perform(steps).await
}
