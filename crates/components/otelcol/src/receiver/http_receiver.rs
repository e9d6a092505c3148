//! The base for receivers that serve one protocol on one HTTP server: configuration updates, authentication
//! settings, CORS and request metrics.

use std::future::Future;
use std::sync::Arc;

use arc_swap::ArcSwap;
use component::{BuildError, Setup};
use futures_util::future::BoxFuture;
use http::Request;
use net::server::{HttpServerConfig, Reply, RequestBody};
use otlp::Otlp;
use push_source::{Push, PushState};
use syntax::Block;

use super::exchange::Exchange;
use super::handling::{ReceiverState, TelemetryReceiver};
use super::otlp::DebugInfo;
use crate::auth::Handler;
use crate::server::HttpServer;
use crate::{Consumer, Output};

/// The protocol-specific part of an [`HttpReceiver`].
pub trait HttpProtocol: Sized + Send + Sync + 'static {
    /// The component name.
    const NAME: &'static str;
    /// The name prefix of the server's metrics.
    const METRICS_PREFIX: &'static str;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Returns the listen address, as `HOST:PORT`.
    fn endpoint(arguments: &Self::Arguments) -> &str;

    /// Returns the server settings.
    fn server(arguments: &Self::Arguments) -> &HttpServer;

    /// Returns the `output` block.
    fn output(arguments: &Self::Arguments) -> &Output;

    /// Returns the route label for a path.
    fn route(path: &str) -> &'static str;

    /// Handles a request that is not a CORS preflight request.
    fn respond(
        push_state: &Arc<PushState<HttpReceiver<Self>>>,
        arguments: &Self::Arguments,
        request: Request<RequestBody>,
    ) -> impl Future<Output = Reply> + Send;
}

/// A receiver that serves the protocol `P`.
pub struct HttpReceiver<P: HttpProtocol> {
    arguments: ArcSwap<P::Arguments>,
    state: ReceiverState,
}

impl<P: HttpProtocol> TelemetryReceiver for HttpReceiver<P> {
    fn state(&self) -> &ReceiverState {
        &self.state
    }

    fn auth(arguments: &P::Arguments) -> Vec<Option<Handler>> {
        vec![P::server(arguments).auth.clone()]
    }
}

impl<P: HttpProtocol> Push for HttpReceiver<P> {
    const NAME: &'static str = P::NAME;
    const METRICS_PREFIX: &'static str = P::METRICS_PREFIX;
    type Arguments = P::Arguments;
    type Debug = DebugInfo;
    type Signal = Otlp;

    const REPORTS_REJECTIONS: bool = true;

    fn new(arguments: &P::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: ArcSwap::from_pointee(arguments.clone()),
            state: ReceiverState::new::<Self>(arguments, setup)?,
        })
    }

    fn servers(arguments: &P::Arguments) -> Vec<HttpServerConfig> {
        P::server(arguments).config(P::endpoint(arguments)).into_iter().collect() // Already validated.
    }

    fn outputs(arguments: &P::Arguments) -> Vec<Consumer> {
        P::output(arguments).receivers()
    }

    fn update(&self, arguments: &P::Arguments) {
        self.state.update::<Self>(arguments);
        self.arguments.store(Arc::new(arguments.clone()));
    }

    fn route(path: &str) -> &'static str {
        P::route(path)
    }

    fn handle(push_state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let arguments = push_state.push.arguments.load_full();
            let (exchange, preflight) = Exchange::start(&request, Some(&P::server(&arguments).cors));
            let response = match preflight {
                Some(response) => response,
                None => P::respond(&push_state, &arguments, request).await,
            };
            exchange.finish(response, &push_state.push.state, "")
        })
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}
