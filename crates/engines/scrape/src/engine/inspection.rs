//! Requests a target outside its schedule, for diagnosis. The result reaches no receiver, and changes neither
//! the target's series nor its status.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http::{StatusCode, Uri};
use model::{Batch, relabel};
use net::BodyError;
use tokio::time::{Instant, timeout_at};

use super::Engine;
use super::job::Job;
use crate::fetch::{self, BufferPool, FetchOptions, RequestParts, ScrapeError, Transport, shared_headers};
use crate::series::TargetSeries;
use crate::settings::{Config, Rules, ScrapeProtocol};
use crate::target::Target;

/// The longest timeout. The result must reach another node within the 10 s of a peer request.
const MAX_TIMEOUT: Duration = Duration::from_secs(8);
/// The series of an inspection may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 64;

/// Sends requests with the settings and credentials of a job.
pub struct JobInspector(Arc<Job>);

/// The start of a target's response.
pub struct ResponseExcerpt {
    /// The HTTP status.
    pub status: StatusCode,
    /// The decompressed body.
    pub body: Vec<u8>,
    /// Whether the body is longer.
    pub is_truncated: bool,
}

impl Engine {
    /// Returns an inspector for the current configuration.
    #[must_use]
    pub fn inspector(&self) -> JobInspector {
        JobInspector(self.shared.current.lock().job.clone())
    }
}

impl JobInspector {
    /// Returns the job's configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.0.config
    }

    /// Scrapes a target with `filter` in place of the job's metric rules, and without its limits on series.
    ///
    /// # Errors
    /// Fails like a scrape.
    pub async fn exposed_series(
        &self,
        target: &Target,
        filter: relabel::Rules,
    ) -> Result<Vec<Batch>, ScrapeError> {
        let job = &self.0;
        let rules = Rules {
            relabeling: filter,
            histograms: target.histograms,
            honor_labels: job.rules.honor_labels,
            honor_metadata: job.rules.honor_metadata,
            honor_timestamps: false,
            name_validation: job.rules.name_validation,
            type_and_unit_labels: job.rules.type_and_unit_labels,
            ..Rules::default()
        };
        let mut series = TargetSeries::new(target.source(), target.labels.clone(), Arc::new(rules))
            .with_report(job.config.extra_metrics);

        let options = FetchOptions {
            timeout: target.timeout.min(MAX_TIMEOUT),
            max_memory: memory::budget().share(MEMORY_DIVISOR),
            ..job.fetch_options(target)
        };
        let request = request(target, &job.config)?;
        let transport = self.transport(target)?;
        let now = jiff::Timestamp::now().as_millisecond();

        let outcome =
            fetch::scrape(&*transport, &request, options, (&mut series, now), BufferPool::shared()).await;
        Ok(outcome.result?.batches)
    }

    /// Requests a target in a text format, and returns up to `max_bytes` of the response.
    ///
    /// # Errors
    /// Fails if there is no response, or its body cannot be read.
    pub async fn response(&self, target: &Target, max_bytes: usize) -> Result<ResponseExcerpt, ScrapeError> {
        let mut config = self.0.config.clone();
        config.scrape_protocols.retain(|protocol| *protocol != ScrapeProtocol::PrometheusProto);
        let request = request(target, &config)?.build();
        let transport = self.transport(target)?;

        let after = target.timeout.min(MAX_TIMEOUT);
        let deadline = Instant::now() + after;
        let timed_out = |response_started| ScrapeError::Timeout { after, deadline, response_started };
        let response =
            timeout_at(deadline, transport.send(request)).await.map_err(|_| timed_out(false))??;

        let (status, extensions) = (response.status(), response.extensions().clone());
        let mut body = Vec::new();
        let reading = net::stream_body(response, usize::MAX, |data| {
            let capacity = max_bytes - body.len();
            body.extend_from_slice(&data[..data.len().min(capacity)]);
            if data.len() > capacity { Err(BodyError::TooLarge { limit: max_bytes }) } else { Ok(()) }
        });

        let is_truncated = match timeout_at(deadline, reading).await.map_err(|_| timed_out(true))? {
            Ok(()) => false,
            Err(BodyError::TooLarge { .. }) => true,
            Err(error) => return Err(ScrapeError::BodyRead(error.to_string().into())),
        };
        net::mask_request_secrets(&extensions, &mut body);
        Ok(ResponseExcerpt { status, body, is_truncated })
    }

    fn transport(&self, target: &Target) -> Result<Arc<dyn Transport>, ScrapeError> {
        match target.unix_socket() {
            Some(path) => Ok(self.0.transport.for_unix_socket(Path::new(&path))?),
            None => Ok(self.0.transport.clone()),
        }
    }
}

fn request(target: &Target, config: &Config) -> Result<RequestParts, ScrapeError> {
    let uri = Uri::try_from(target.request_url()).ok().filter(|_| target.has_valid_url);
    let uri = uri.ok_or_else(|| ScrapeError::Url(target.url.clone()))?;

    Ok(RequestParts::new(uri, Arc::new(shared_headers(config)), target.timeout.min(MAX_TIMEOUT)))
}
