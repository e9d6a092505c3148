//! `otelcol.auth.*`: how senders show who they are, and how receivers check it. A component of this kind is
//! nothing but its arguments and what they export.

pub mod basic;
pub mod bearer;
pub mod headers;
pub mod oauth2;
pub mod sigv4;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use component::{BuildError, Component, Context, Event, RunError, Setup};
use http::HeaderMap;
use net::{CloudAuthConfig, HttpClientConfig};
use otlp::{Named, Origin};
use syntax::{Block, Capsule, FromValue, Secret, ToValue, Value, ValueError};

/// The capsule's name in messages.
const HANDLER: &str = "otelcol.Handler";

/// A way to authenticate, as other blocks refer to it.
#[derive(Clone)]
pub struct Handler(Arc<Auth>);

type IsSame = Box<dyn Fn(&dyn Any) -> bool + Send + Sync>;

struct Auth {
    /// The component.
    owner: String,
    client: Result<Client, String>,
    server: Result<Box<dyn Check>, String>,
    arguments: Box<dyn Any + Send + Sync>,
    /// Whether others are the same.
    is_same: IsSame,
}

/// What a sender does.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Client {
    /// Credentials; nothing else of it counts.
    pub http: HttpClientConfig,
    /// Those of clouds.
    pub cloud: CloudAuthConfig,
    /// Headers of every request.
    pub headers: BTreeMap<String, Secret>,
    /// Headers whose values come with the telemetry.
    pub from_origin: Vec<headers::FromOrigin>,
    /// The blocks of `otelcol.auth.headers`, which also apply to the exporter's own headers.
    pub actions: Vec<headers::Header>,
}

/// What a receiver does.
pub trait Check: Send + Sync {
    /// Who it is, by what the request's headers say: attributes with their names.
    ///
    /// # Errors
    /// They don't show it; the text says what is missing.
    fn check(&self, headers: &HeaderMap) -> Result<Named, &'static str>;
}

/// A component that authenticates.
pub trait Authenticate: Send + 'static {
    /// The block's name.
    const NAME: &'static str;
    /// What the block takes.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// What senders do.
    ///
    /// # Errors
    /// The component is not for senders, or not as it is configured.
    fn client(arguments: &Self::Arguments) -> Result<Client, String>;

    /// What receivers do.
    ///
    /// # Errors
    /// The component is not for receivers, or not as it is configured.
    fn server(arguments: &Self::Arguments) -> Result<Box<dyn Check>, String>;
}

impl Handler {
    fn new<A: Authenticate>(owner: &str, arguments: &A::Arguments) -> Self {
        let (client, server) = (A::client(arguments), A::server(arguments));
        let own = arguments.clone();
        Self(Arc::new(Auth {
            owner: owner.to_owned(),
            client,
            server,
            arguments: Box::new(arguments.clone()),
            is_same: Box::new(move |other| other.downcast_ref() == Some(&own)),
        }))
    }

    /// What a sender does.
    ///
    /// # Errors
    /// It is not for senders.
    pub fn client(&self) -> Result<&Client, String> {
        self.0.client.as_ref().map_err(|error| format!("auth: {}: {error}", self.0.owner))
    }

    /// What a receiver does.
    ///
    /// # Errors
    /// It is not for receivers.
    pub fn server(&self) -> Result<&dyn Check, String> {
        let server = self.0.server.as_ref();
        server.map(|check| &**check).map_err(|error| format!("auth: {}: {error}", self.0.owner))
    }
}

/// A component of this kind.
pub struct Authentication<A>(std::marker::PhantomData<A>);

/// What these components export.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// For the argument `auth` of others.
    #[syntax(required)]
    pub handler: Handler,
}

impl<A: Authenticate> Component for Authentication<A> {
    const NAME: &'static str = A::NAME;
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
        (self.0.is_same)(&*other.0.arguments)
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

    fn stand_in() -> Option<Self> {
        struct Nobody;
        impl Check for Nobody {
            fn check(&self, _: &HeaderMap) -> Result<Named, &'static str> {
                Ok(Vec::new())
            }
        }
        Some(Self(Arc::new(Auth {
            owner: String::new(),
            client: Ok(Client::default()),
            server: Ok(Box::new(Nobody)),
            arguments: Box::new(()),
            is_same: Box::new(|other| other.is::<()>()),
        })))
    }
}

impl ToValue for Handler {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}

/// Whether two secrets are the same. How long that takes says nothing of them: their digests are compared.
pub(crate) fn is_same(known: &str, given: &[u8]) -> bool {
    let digest = |text: &[u8]| ring::digest::digest(&ring::digest::SHA256, text);
    digest(known.as_bytes()).as_ref() == digest(given).as_ref()
}

/// The headers that telemetry of this origin is sent with, in the order of their configuration.
pub(crate) fn of_origin(from: &[headers::FromOrigin], origin: Option<&Origin>) -> Named {
    let Some(origin) = origin else { return Vec::new() };
    from.iter().filter_map(|header| header.of(origin)).collect()
}
