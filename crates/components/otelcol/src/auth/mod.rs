//! `otelcol.auth.*`: authentication for exporters and receivers.
//!
//! These components do no work of their own. Each exports a handler that is derived from its arguments.

pub mod basic;
pub mod bearer;
pub mod google;
pub mod headers;
pub mod oauth2;
pub mod sigv4;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use component::{BuildError, ClassifiedError, Component, Context, Event, RunError, Setup};
use http::HeaderMap;
use net::{CloudAuthConfig, HttpClientConfig};
use otlp::{NameValuePairs, Origin};
use syntax::{Block, Capsule, FromValue, Secret, Stability, ToValue, Value, ValueError};

/// The capsule's type name in error messages.
const HANDLER: &str = "otelcol.Handler";

/// An authentication handler, which other components reference in their `auth` argument.
#[derive(Clone)]
pub struct Handler(Arc<Auth>);

type ArgumentsEq = Box<dyn Fn(&dyn Any) -> bool + Send + Sync>;

struct Auth {
    /// The ID of the component that exports the handler.
    owner: String,
    client: Result<Client, ClassifiedError>,
    server: Result<Box<dyn RequestAuthenticator>, ClassifiedError>,
    arguments: Box<dyn Any + Send + Sync>,
    /// Returns whether the given arguments equal `arguments`.
    arguments_eq: ArgumentsEq,
}

/// The client side of a handler, used by exporters.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Client {
    /// HTTP credentials. The other fields of this configuration are ignored.
    pub http: HttpClientConfig,
    /// Cloud provider credentials.
    pub cloud: CloudAuthConfig,
    /// Headers added to every request.
    pub headers: BTreeMap<String, Secret>,
    /// Headers whose values depend on the request in which the telemetry arrived.
    pub from_origin: Vec<headers::OriginHeader>,
    /// The blocks of `otelcol.auth.headers`, which also apply to the exporter's own headers.
    pub actions: Vec<headers::Header>,
}

/// The server side of a handler, used by receivers.
pub trait RequestAuthenticator: Send + Sync {
    /// Authenticates a request by its headers and returns the client's authentication attributes.
    ///
    /// # Errors
    ///
    /// Returns the reason if the credentials are missing or wrong.
    fn check(&self, headers: &HeaderMap) -> Result<NameValuePairs, &'static str>;
}

/// An authentication component.
pub trait Authenticate: Send + 'static {
    /// The component name.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Builds the client side.
    ///
    /// # Errors
    ///
    /// Fails if the component, with these arguments, cannot be used by exporters.
    fn client(arguments: &Self::Arguments) -> Result<Client, ClassifiedError>;

    /// Builds the server side.
    ///
    /// # Errors
    ///
    /// Fails if the component, with these arguments, cannot be used by receivers.
    fn server(arguments: &Self::Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError>;
}

impl Handler {
    fn new<A: Authenticate>(owner: &str, arguments: &A::Arguments) -> Self {
        let (client, server) = (A::client(arguments), A::server(arguments));
        let owned_arguments = arguments.clone();
        Self(Arc::new(Auth {
            owner: owner.to_owned(),
            client,
            server,
            arguments: Box::new(arguments.clone()),
            arguments_eq: Box::new(move |other| other.downcast_ref() == Some(&owned_arguments)),
        }))
    }

    /// Returns the client side.
    ///
    /// # Errors
    ///
    /// Fails if the handler cannot be used by exporters.
    pub fn client(&self) -> Result<&Client, ClassifiedError> {
        self.0.client.as_ref().map_err(|error| error.clone().context(format_args!("auth: {}", self.0.owner)))
    }

    /// Returns the server side.
    ///
    /// # Errors
    ///
    /// Fails if the handler cannot be used by receivers.
    pub fn server(&self) -> Result<&dyn RequestAuthenticator, ClassifiedError> {
        let server = self.0.server.as_ref();
        server
            .map(|check| &**check)
            .map_err(|error| error.clone().context(format_args!("auth: {}", self.0.owner)))
    }
}

/// Adapts an `Authenticate` implementation to a component.
pub struct Authentication<A>(std::marker::PhantomData<A>);

/// The exports of authentication components.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Handler to pass to the `auth` argument of an exporter or receiver.
    #[syntax(required)]
    pub handler: Handler,
}

impl<A: Authenticate> Component for Authentication<A> {
    const NAME: &'static str = A::NAME;
    const STABILITY: Stability = A::STABILITY;
    type Arguments = A::Arguments;
    type Exports = Exports;

    fn build(arguments: A::Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let handler = Handler::new::<A>(setup.id(), &arguments);
        Ok((Self(std::marker::PhantomData), Exports { handler }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("ready");
        loop {
            match context.next().await {
                Event::Update(arguments) => {
                    let handler = Handler::new::<A>(context.setup().id(), &arguments);
                    context.export(Exports { handler });
                }
                Event::Debug(_) => {}
                Event::Stop(_) => return Ok(()),
            }
        }
    }
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{HANDLER}({})", self.0.owner)
    }
}

impl PartialEq for Handler {
    fn eq(&self, other: &Self) -> bool {
        (self.0.arguments_eq)(&*other.0.arguments)
    }
}

impl Capsule for Handler {
    fn type_name(&self) -> &str {
        HANDLER
    }

    fn equals(&self, other: &dyn Capsule) -> bool {
        other.as_any().downcast_ref::<Self>() == Some(self)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

impl FromValue for Handler {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        syntax::capsule_from_value::<Self>(value, HANDLER).map(|handler| (*handler).clone())
    }

    fn type_name() -> String {
        HANDLER.to_owned()
    }

    fn placeholder() -> Option<Self> {
        struct AllowAll;
        impl RequestAuthenticator for AllowAll {
            fn check(&self, _: &HeaderMap) -> Result<NameValuePairs, &'static str> {
                Ok(Vec::new())
            }
        }
        Some(Self(Arc::new(Auth {
            owner: String::new(),
            client: Ok(Client::default()),
            server: Ok(Box::new(AllowAll)),
            arguments: Box::new(()),
            arguments_eq: Box::new(|other| other.is::<()>()),
        })))
    }
}

impl ToValue for Handler {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}

/// Compares two secrets by their digests, so that timing reveals nothing about them.
pub(crate) fn secrets_equal(expected: &str, provided: &[u8]) -> bool {
    let digest = |text: &[u8]| ring::digest::digest(&ring::digest::SHA256, text);
    digest(expected.as_bytes()).as_ref() == digest(provided).as_ref()
}

/// Returns the headers to send with telemetry of this origin, in configuration order.
pub(crate) fn headers_for_origin(
    origin_headers: &[headers::OriginHeader],
    origin: Option<&Origin>,
) -> NameValuePairs {
    let Some(origin) = origin else { return Vec::new() };
    origin_headers.iter().filter_map(|header| header.stored_value(origin)).collect()
}
