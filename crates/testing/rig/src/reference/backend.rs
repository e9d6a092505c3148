//! A mock backend that accepts every protocol on one port.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use loadtest::clock::now_ms;
use loadtest::receiver::{Endpoint, Faults};
use process_kit::http::{Buffered, LOOPBACK, Server};

use super::decode::Protocol;
use super::ledger::ArrivalLog;

/// Serves the [`super::Arrivals`] as JSON, for a check that runs in another process.
pub const ARRIVALS_PATH: &str = "/arrivals";

/// Stores everything that it receives in a ledger. Dropping it stops the server.
pub struct Backend {
    routes: Arc<Routes>,
    server: Server,
}

struct Routes {
    ledger: Arc<ArrivalLog>,
    /// In the order of [`Protocol::ALL`].
    endpoints: [Endpoint; Protocol::ALL.len()],
}

impl Backend {
    /// Starts a backend on an ephemeral loopback port.
    ///
    /// # Errors
    /// Fails if no port can be bound.
    pub async fn start(ledger: Arc<ArrivalLog>) -> io::Result<Self> {
        Self::listen(LOOPBACK, ledger).await
    }

    /// Starts a backend on an address.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub async fn listen(address: SocketAddr, ledger: Arc<ArrivalLog>) -> io::Result<Self> {
        let endpoints = Protocol::ALL.map(|protocol| Endpoint::new(ledger.handler(protocol)));
        let routes = Arc::new(Routes { ledger, endpoints });

        let served = Arc::clone(&routes);
        let handler = Buffered(move |request| Arc::clone(&served).respond(request));
        Ok(Self { routes, server: Server::bind(address, Arc::new(handler)).await? })
    }

    /// Returns the base URL, to which a sender appends [`Protocol::path`].
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.server.address())
    }

    /// Returns the fault injector of one protocol.
    #[must_use]
    pub fn faults(&self, protocol: Protocol) -> &Faults {
        let index = Protocol::ALL.iter().position(|known| *known == protocol).unwrap_or_default();
        self.routes.endpoints[index].faults()
    }
}

impl Routes {
    async fn respond(self: Arc<Self>, request: Request<Bytes>) -> Response<Bytes> {
        let path = request.uri().path();
        if let Some(index) = Protocol::ALL.iter().position(|protocol| protocol.path() == path) {
            return self.endpoints[index].respond("", request.body(), now_ms()).await.map(Bytes::from);
        }

        let (status, body) = match (path == ARRIVALS_PATH).then(|| self.ledger.to_json()) {
            Some(Ok(json)) => (StatusCode::OK, json.into()),
            Some(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string().into()),
            None => (StatusCode::NOT_FOUND, format!("no protocol has the path {path}").into()),
        };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response
    }
}
