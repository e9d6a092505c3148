//! Manages a component's HTTP servers and reconfigures them while requests are in progress.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use component::BuildError;
use futures_util::future::{BoxFuture, join_all};
use http::Request;
use net::server::{Handler, HttpServerConfig, Reply, RequestBody, ServeError, Server, ServerMetrics};

/// A request extension that identifies the server that received the request.
#[derive(Clone, Debug)]
pub struct Listener {
    /// The configured address, as [`HttpServerConfig::address`] returns it. Reloads do not change it.
    pub address: Arc<str>,
    /// The position among the component's servers when it started. It distinguishes servers on port 0.
    pub index: usize,
}

/// Adds the [`Listener`] to each request.
struct WithListener(Listener, Arc<dyn Handler>);

impl Handler for WithListener {
    fn route(&self, path: &str) -> &'static str {
        self.1.route(path)
    }

    fn handle(self: Arc<Self>, mut request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        request.extensions_mut().insert(self.0.clone());
        self.1.clone().handle(request)
    }
}

/// The HTTP servers of a component.
pub struct Listeners {
    metrics: ServerMetrics,
    handler: Arc<dyn Handler>,
    running: Vec<(HttpServerConfig, Server)>,
}

impl Listeners {
    /// Starts a server for each configuration.
    ///
    /// # Errors
    /// Fails if a server cannot be started.
    pub fn start(
        configs: &[HttpServerConfig],
        metrics: ServerMetrics,
        handler: Arc<dyn Handler>,
    ) -> Result<Self, BuildError> {
        let mut listeners = Self { metrics, handler, running: Vec::new() };
        for (index, config) in configs.iter().enumerate() {
            let server = listeners.listen(config, index).map_err(net::classified)?;
            listeners.running.push((config.clone(), server));
        }
        Ok(listeners)
    }

    fn listen(&self, config: &HttpServerConfig, index: usize) -> Result<Server, ServeError> {
        let listener = Listener { address: config.address().into(), index };
        Server::start(config, self.metrics.clone(), Arc::new(WithListener(listener, self.handler.clone())))
    }

    /// Returns the bound addresses.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.running.iter().map(|(_, server)| server.address()).collect()
    }

    /// Applies new server configurations. Removed servers finish their requests in progress.
    ///
    /// # Errors
    /// Fails if a server cannot be started or changed. The previous servers keep running.
    pub async fn reconfigure(
        &mut self,
        configs: &[HttpServerConfig],
        timeout: Duration,
    ) -> Result<(), BuildError> {
        let is_configured = |server: &Server| configs.iter().any(|config| server.listens_on(config));
        let (mut retained, mut removed): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.running).into_iter().partition(|(_, server)| is_configured(server));
        let result = self.apply_configs(configs, &mut retained, &mut removed, timeout).await;
        self.running = retained;
        if result.is_ok() {
            // Another component may take over an address in the same reload.
            join_all(removed.iter_mut().map(|(_, server)| server.close(timeout))).await;
            removed.into_iter().for_each(|(_, server)| drop(attribution::spawn(server.shutdown(timeout))));
        } else {
            self.running.extend(removed);
        }
        result
    }

    async fn apply_configs(
        &self,
        configs: &[HttpServerConfig],
        retained: &mut Vec<(HttpServerConfig, Server)>,
        removed: &mut [(HttpServerConfig, Server)],
        timeout: Duration,
    ) -> Result<(), BuildError> {
        for (index, config) in configs.iter().enumerate() {
            if let Some((old, server)) = retained.iter_mut().find(|(_, server)| server.listens_on(config)) {
                server.reconfigure(config).map_err(net::classified)?;
                *old = config.clone();
                continue;
            }
            let mut started = self.listen(config, index);
            let same_port =
                |(old, _): &&mut (HttpServerConfig, Server)| old.listen_port == config.listen_port;
            if started.is_err()
                && let Some((old, server)) = removed.iter_mut().find(same_port)
            {
                // Different addresses with the same port can conflict, so close the old server first.
                server.close(timeout).await;
                started = self.listen(config, index);
                if started.is_err() {
                    *server = self.listen(old, index).map_err(net::classified)?;
                }
            }
            retained.push((config.clone(), started.map_err(net::classified)?));
        }
        Ok(())
    }

    /// Stops accepting connections and returns once the addresses are released.
    pub async fn close(&mut self, timeout: Duration) {
        join_all(self.running.iter_mut().map(|(_, server)| server.close(timeout))).await;
    }

    /// Waits for requests in progress, and aborts those that exceed `timeout`.
    pub async fn shutdown(self, timeout: Duration) {
        join_all(self.running.into_iter().map(|(_, server)| server.shutdown(timeout))).await;
    }
}
