//! `remote.http`: polls a URL and exports the response body.

use std::time::Duration;

use component::remote::Remote;
use component::{ClassifiedError, Setup};
use net::{UrlPoller, UrlPollerConfig};
use syntax::{Block, OptionalSecret};

/// Polls an HTTP URL and exports the response body as a string.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The request to send and the polling interval.
    #[syntax(squash)]
    pub page: UrlPollerConfig,
    /// Whether to export the content as a secret, which hides it in the UI and the API.
    pub is_secret: bool,
}

/// The fetched content.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// The response body without surrounding whitespace. A secret if `is_secret` is true.
    #[syntax(required)]
    pub content: OptionalSecret,
}

/// The `remote.http` implementation.
pub struct Http {
    poller: UrlPoller,
    is_secret: bool,
}

impl Remote for Http {
    const NAME: &'static str = "remote.http";
    const VALUE_DESCRIPTION: &'static str = "page";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(Arguments { page: poller, is_secret }: Arguments, _: &Setup) -> Result<Self, ClassifiedError> {
        Ok(Self { poller: UrlPoller::new(poller)?, is_secret })
    }

    fn interval(&self) -> Option<Duration> {
        Some(self.poller.config().poll_frequency)
    }

    async fn read(&mut self) -> Result<Option<Exports>, ClassifiedError> {
        let Some(body) = self.poller.fetch().await? else { return Ok(None) };
        let text = String::from_utf8_lossy(&body);
        let wrap = if self.is_secret { OptionalSecret::hidden } else { OptionalSecret::plain };
        Ok(Some(Exports { content: wrap(text.trim()) }))
    }
}
