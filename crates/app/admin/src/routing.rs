//! Replaces `axum::routing::{get, post}`. Those compile a stack of services for each handler, and these
//! compile one for all handlers.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use futures_util::future::BoxFuture;

use crate::Api;

type SharedHandler = Arc<dyn Fn(Request, Api) -> BoxFuture<'static, Response> + Send + Sync>;

/// Routes `GET` and `HEAD` requests to `handler`.
pub(crate) fn get<T: 'static>(handler: impl Handler<T, Api>) -> MethodRouter<Api> {
    route(MethodFilter::GET, erase(handler))
}

/// Routes `POST` requests to `handler`.
pub(crate) fn post<T: 'static>(handler: impl Handler<T, Api>) -> MethodRouter<Api> {
    route(MethodFilter::POST, erase(handler))
}

fn erase<T: 'static>(handler: impl Handler<T, Api>) -> SharedHandler {
    Arc::new(move |request, api| Box::pin(handler.clone().call(request, api)))
}

fn route(method: MethodFilter, handler: SharedHandler) -> MethodRouter<Api> {
    on(method, move |State(api): State<Api>, request: Request| handler(request, api))
}
