//! The HTTP client for an API server.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Response, StatusCode, header};
use http_body::Body;
use http_body_util::Full;
use net::{Client, ClientOptions, Liveness, ReadPace, ResponseBody, read_body};
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;
use tokio::time::timeout;
use url::Url;

use crate::access::{Access, HostEnvironment, Server};
use crate::error::{RequestError, error_from_response};
use crate::kubeconfig::User;
use crate::object::{Object, Resource};

/// The timeout for a response head. An API server aborts lists after a minute (`--request-timeout`), and
/// proxies have their own limits.
const HEAD_TIMEOUT: Duration = Duration::from_secs(300);
/// The timeout for a response body. The server allows a minute for the whole request.
const BODY_TIMEOUT: Duration = Duration::from_secs(90);
/// The size limit of an object. etcd stores at most 1.5 MiB (`--max-request-bytes`), and JSON is larger.
pub(crate) const MAX_OBJECT: usize = 4 << 20;
/// How long before their expiry credentials are renewed.
const RENEWAL_MARGIN: Duration = Duration::from_secs(10);
/// A silently dropped connection is closed after 30 s at most. client-go takes 45 s.
const LIVENESS: Liveness = Liveness { idle: Duration::from_secs(15), timeout: Duration::from_secs(15) };

/// A client for one API server and identity.
pub struct Api {
    access: Access,
    env: HostEnvironment,
    session: Mutex<Option<Arc<Session>>>,
    /// Whether the server lacks streaming lists, so that paginated lists are used.
    pub(crate) uses_paginated_lists: AtomicBool,
}

/// A client with credentials, until they expire.
struct Session {
    url: Url,
    client: Client,
    /// The client for logs. Its streams have small windows, because many of them can be paused at once.
    log_client: Client,
    expires: Option<SystemTime>,
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Api").field("access", &self.access).finish_non_exhaustive()
    }
}

impl Api {
    /// Creates a client. It reads no files and sends no requests until it is used.
    #[must_use]
    pub fn new(access: Access, env: HostEnvironment) -> Arc<Self> {
        Arc::new(Self {
            access,
            env,
            session: Mutex::default(),
            uses_paginated_lists: AtomicBool::new(false),
        })
    }

    /// Sends a GET request for a path under the server's URL.
    ///
    /// # Errors
    /// Fails if there is no response, or its status is not 200.
    // Boxed, so that the future is compiled here and not in each calling crate.
    pub fn get<'a>(
        self: &'a Arc<Self>,
        path: &'a [&str],
        parameters: &'a [(&str, &str)],
        accept: &'a str,
    ) -> BoxFuture<'a, Result<Response<ResponseBody>, RequestError>> {
        Box::pin(self.send(path, parameters, accept, None, ReadPace::Prompt))
    }

    /// Like [`Api::get`], for a container's log. The caller may stop reading the response for any time.
    ///
    /// # Errors
    /// Fails if there is no response, or its status is not 200.
    pub fn get_log<'a>(
        self: &'a Arc<Self>,
        path: &'a [&str],
        parameters: &'a [(&str, &str)],
    ) -> BoxFuture<'a, Result<Response<ResponseBody>, RequestError>> {
        Box::pin(self.send(path, parameters, "*/*", None, ReadPace::Pausing))
    }

    /// Makes later requests use new connections.
    pub(crate) fn retire_connections(&self) {
        // A locked session is being replaced, or is in use for an instant. The next stall repeats the call.
        if let Ok(session) = self.session.try_lock()
            && let Some(session) = &*session
        {
            session.client.retire_connections();
            session.log_client.retire_connections();
        }
    }

    /// Checks whether the client may list a resource in a namespace. Any authenticated client may check.
    ///
    /// # Errors
    /// Fails if the request fails or the response is not a `SelfSubjectAccessReview`.
    pub async fn may_list(
        self: &Arc<Self>,
        resource: Resource,
        namespace: &str,
    ) -> Result<bool, RequestError> {
        let Resource { group, plural, .. } = resource;
        let review = serde_json::json!({
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {
                "resourceAttributes":
                    { "verb": "list", "group": group, "resource": plural, "namespace": namespace },
            },
        });
        let path = ["apis", "authorization.k8s.io", "v1", "selfsubjectaccessreviews"];
        let response =
            self.send(&path, &[], "application/json", Some(review.to_string()), ReadPace::Prompt).await?;
        let review: serde_json::Value = read_json(response, MAX_OBJECT).await?;
        Ok(review["status"]["allowed"] == true)
    }

    async fn send(
        self: &Arc<Self>,
        path: &[&str],
        parameters: &[(&str, &str)],
        accept: &str,
        post_body: Option<String>,
        read_pace: ReadPace,
    ) -> Result<Response<ResponseBody>, RequestError> {
        let api = self.clone();
        // Use a separate task, because the caller may cancel before a plugin returns the credentials, and the
        // next request needs them too.
        let session =
            attribution::spawn(async move { api.session().await }).await.map_err(RequestError::new)??;
        let mut url = session.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if !parameters.is_empty() {
            url.query_pairs_mut().extend_pairs(parameters);
        }
        let (request, success) = match post_body {
            Some(_) => {
                let request = http::Request::post(url.as_str());
                (request.header(header::CONTENT_TYPE, "application/json"), StatusCode::CREATED)
            }
            None => (http::Request::get(url.as_str()), StatusCode::OK),
        };
        let body = Full::new(Bytes::from(post_body.unwrap_or_default()));
        let request = request.header(header::ACCEPT, accept).body(body);
        let client = match read_pace {
            ReadPace::Prompt => &session.client,
            ReadPace::Pausing => &session.log_client,
        };
        let response = client.send(request.map_err(RequestError::new)?).await;
        let response = response
            .map_err(|error| RequestError { step: Some(error.step), ..RequestError::classified(error) })?;
        if response.status() == success {
            return Ok(response);
        }
        if response.status() == StatusCode::UNAUTHORIZED {
            // Make the next request reread the kubeconfig and rerun its plugin, unless another request has
            // already done so.
            self.session.lock().await.take_if(|cached| Arc::ptr_eq(cached, &session));
        }
        Err(error_from_response(response).await)
    }

    /// Creates an object in a namespace.
    ///
    /// # Errors
    /// Fails if the object is not created, with the status 409 if one with its name exists.
    pub async fn create(
        self: &Arc<Self>,
        resource: Resource,
        namespace: &str,
        object: &serde_json::Value,
    ) -> Result<(), RequestError> {
        let path = resource.path(namespace);
        let response =
            self.send(&path, &[], "application/json", Some(object.to_string()), ReadPace::Prompt).await?;
        read_full_body(response, MAX_OBJECT).await.map(drop)
    }

    /// Fetches one object.
    ///
    /// # Errors
    /// Fails if the object does not exist or cannot be read.
    pub async fn object<O: Object>(self: &Arc<Self>, namespace: &str, name: &str) -> Result<O, RequestError> {
        let mut path = O::RESOURCE.path(namespace);
        path.push(name);
        let response = self.get(&path, &[], "application/json").await?;
        read_json(response, MAX_OBJECT).await
    }

    async fn session(&self) -> Result<Arc<Session>, RequestError> {
        let mut session = self.session.lock().await;
        let now = SystemTime::now();
        let usable = session
            .as_ref()
            .filter(|cached| cached.expires.is_none_or(|expiry| now + RENEWAL_MARGIN < expiry));
        if let Some(cached) = usable {
            return Ok(cached.clone());
        }
        let Server { url, mut client, user } =
            self.access.server(&self.env).map_err(RequestError::classified)?;
        let mut expires = None;
        if let User::Plugin(plugin) = user {
            let credentials = plugin.credentials().await.map_err(RequestError::classified)?;
            client.bearer_token = credentials.token;
            client.tls_config.cert_pem = credentials.certificate;
            client.tls_config.key_pem = credentials.key;
            expires = credentials.expires;
        }
        let new_client = |read_pace| {
            let options = ClientOptions {
                timeout: Some(HEAD_TIMEOUT),
                liveness: Some(LIVENESS),
                read_pace,
                environment: self.env.environment.clone(),
                ..ClientOptions::default()
            };
            Client::new(&client, options).map_err(|error| RequestError::classified(net::classified(error)))
        };
        let (client, log_client) = (new_client(ReadPace::Prompt)?, new_client(ReadPace::Pausing)?);
        Ok(session.insert(Arc::new(Session { url, client, log_client, expires })).clone())
    }

    pub(crate) fn uses_paginated_lists(&self) -> bool {
        self.uses_paginated_lists.load(Ordering::Relaxed)
    }
}

/// Reads a whole body with a timeout, so that a stalled response cannot block further requests.
pub(crate) async fn read_full_body<B>(response: Response<B>, limit: usize) -> Result<Bytes, RequestError>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: std::error::Error + 'static,
{
    match timeout(BODY_TIMEOUT, read_body(response, limit)).await {
        Ok(read) => read.map_err(|error| RequestError::classified(net::classified(error))),
        Err(_) => {
            Err(RequestError::new(format_args!("timed out reading the response after {BODY_TIMEOUT:?}")))
        }
    }
}

/// Reads a whole body of JSON.
pub(crate) async fn read_json<T: DeserializeOwned>(
    response: Response<ResponseBody>,
    limit: usize,
) -> Result<T, RequestError> {
    let body = read_full_body(response, limit).await?;
    // The parse error is omitted, because it could quote secrets.
    serde_json::from_slice(&body)
        .map_err(|_| RequestError::new("the API server returned an unexpected response"))
}

impl Resource {
    /// The path of all objects, or those of a namespace.
    pub(crate) fn path<'a>(&self, namespace: &'a str) -> Vec<&'a str> {
        let mut path = match self.group {
            "" => vec!["api", self.version],
            group => vec!["apis", group, self.version],
        };
        if !namespace.is_empty() {
            path.extend(["namespaces", namespace]);
        }
        path.push(self.plural);
        path
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::stream::{self, StreamExt as _};
    use http_body::Frame;
    use http_body_util::StreamBody;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_response_body_times_out() {
        let first_frame = stream::once(async { Ok::<_, Infallible>(Frame::data(Bytes::from_static(b"{"))) });
        let stalled = StreamBody::new(Box::pin(first_frame.chain(stream::pending())));
        let error = read_full_body(Response::new(stalled), MAX_OBJECT).await.unwrap_err();
        assert_eq!(error.message, "timed out reading the response after 90s");
    }
}
