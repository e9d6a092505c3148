//! `remote.kubernetes.secret` and `remote.kubernetes.configmap`: export the data of a Kubernetes object.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use component::remote::{Remote, check_intervals};
use component::{ClassifiedError, ErrorKind, Permission, PermissionScope, Setup};
use kubernetes::object::{ConfigMap, Object, Secret};
use kubernetes::{Api, ClientArguments, Watches, permission_hint};
use syntax::{Block, OptionalSecret};
use tokio::time::timeout;

/// Polls a Kubernetes Secret or ConfigMap and exports its data.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Namespace of the object. Must not be empty.
    #[syntax(required)]
    pub namespace: String,
    /// Name of the object. Must not be empty.
    #[syntax(required)]
    pub name: String,
    /// How often to read the object. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub poll_frequency: Duration,
    /// Timeout for each read. Must be greater than 0.
    #[syntax(default = Duration::from_secs(15))]
    pub poll_timeout: Duration,
    /// Connection settings for the API server.
    #[syntax(block)]
    pub client: ClientArguments,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        for (name, text) in [("namespace", &self.namespace), ("name", &self.name)] {
            if text.is_empty() || text.contains('/') {
                return Err(format!("{name} {text:?} is not a valid Kubernetes name"));
            }
        }
        check_intervals(&[("poll_frequency", self.poll_frequency), ("poll_timeout", self.poll_timeout)])
    }
}

/// The data of the object.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// The object's values by key. The values of a Secret are exported as secrets.
    #[syntax(attr, required)]
    pub data: BTreeMap<String, OptionalSecret>,
}

/// A kind of Kubernetes object that contains key-value data.
pub trait DataObject: Object {
    /// The name of the component that reads this kind.
    const COMPONENT: &'static str;
    /// The name of the kind in messages.
    const KIND: &'static str;

    /// Returns the object's data.
    fn values(self) -> BTreeMap<String, OptionalSecret>;
}

impl DataObject for Secret {
    const COMPONENT: &'static str = "remote.kubernetes.secret";
    const KIND: &'static str = "secret";

    fn values(self) -> BTreeMap<String, OptionalSecret> {
        self.data.into_iter().map(|(name, value)| (name, OptionalSecret::hidden(value.expose()))).collect()
    }
}

impl DataObject for ConfigMap {
    const COMPONENT: &'static str = "remote.kubernetes.configmap";
    const KIND: &'static str = "ConfigMap";

    fn values(self) -> BTreeMap<String, OptionalSecret> {
        self.data.into_iter().map(|(name, value)| (name, OptionalSecret::plain(value))).collect()
    }
}

/// Reads a Kubernetes object of the kind `H`.
pub struct ObjectReader<H> {
    arguments: Arguments,
    /// The API client, which is kept so that each read does not authenticate again.
    api: Arc<Api>,
    kind: PhantomData<fn() -> H>,
}

impl<H: DataObject> Remote for ObjectReader<H> {
    const NAME: &'static str = H::COMPONENT;
    const VALUE_DESCRIPTION: &'static str = H::KIND;
    type Arguments = Arguments;
    type Exports = Exports;

    fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
        let scope = arguments
            .map_or(PermissionScope::Cluster, |args| PermissionScope::Namespace(args.namespace.clone()));
        let names = arguments.map(|args| args.name.clone()).into_iter().collect();
        let resource = H::RESOURCE.plural;
        vec![Permission { verbs: &["get"], names, ..Permission::watch("", resource, scope) }]
    }

    fn new(arguments: Arguments, _: &Setup) -> Result<Self, ClassifiedError> {
        let api = Watches::shared().api(&arguments.client.access());
        Ok(Self { arguments, api, kind: PhantomData })
    }

    fn interval(&self) -> Option<Duration> {
        Some(self.arguments.poll_frequency)
    }

    async fn read(&mut self) -> Result<Option<Exports>, ClassifiedError> {
        Ok(Some(read::<H>(&self.api, &self.arguments).await?))
    }
}

async fn read<H: DataObject>(api: &Arc<Api>, arguments: &Arguments) -> Result<Exports, ClassifiedError> {
    let Arguments { namespace, name, poll_timeout, .. } = arguments;
    let object = timeout(*poll_timeout, api.object::<H>(namespace, name)).await;
    match object {
        Ok(Ok(object)) => Ok(Exports { data: object.values() }),
        Ok(Err(error)) => {
            let hint = match error.status {
                Some(403) => format!("; {}", permission_hint(H::RESOURCE, namespace, &["get"])),
                _ => String::new(),
            };
            Err(error.kind.error(format!("{} {namespace}/{name}: {error}{hint}", H::KIND)))
        }
        Err(_) => Err(ErrorKind::Timeout
            .error(format!("{} {namespace}/{name}: no response within {poll_timeout:?}", H::KIND))),
    }
}
