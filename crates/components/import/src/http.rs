//! `import.http`: imports custom components from an HTTP server.

use std::time::Duration;

use component::remote::Remote;
use component::{ClassifiedError, Setup};
use net::{UrlPoller, UrlPollerConfig};
use syntax::Block;

use crate::Exports;

/// Imports custom components from a URL, and polls it for changes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The URL and the request settings.
    #[syntax(squash)]
    pub page: UrlPollerConfig,
}

/// The `import.http` component.
pub struct Http(UrlPoller);

impl Remote for Http {
    const NAME: &'static str = "import.http";
    const VALUE_DESCRIPTION: &'static str = "definitions";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: Arguments, _: &Setup) -> Result<Self, ClassifiedError> {
        UrlPoller::new(arguments.page).map(Self)
    }

    fn interval(&self) -> Option<Duration> {
        Some(self.0.config().poll_frequency)
    }

    async fn read(&mut self) -> Result<Option<Exports>, ClassifiedError> {
        let Some(body) = self.0.fetch().await? else { return Ok(None) };
        let name = self.0.config().url.to_string();
        let text = syntax::source_from_bytes(&name, &body).map_err(|error| error.to_string())?.into_owned();
        // Keep the trailing slash, as Alloy does, so that file names can be appended.
        let url = self.0.config().url.as_written();
        let directory = url.rfind('/').map_or(url, |slash| &url[..=slash]).to_owned();
        Ok(Some(Exports::from_files(vec![(name, text)], directory)))
    }
}
