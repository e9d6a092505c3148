//! Component registration. Each family exposes a static list of [`Registration`]s, which is the only link
//! between its components and the runtime.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use attribution::CostOwner;
use futures_util::future::BoxFuture;
use prometheus::Registry;
use self_metrics::Metrics;
use self_metrics::NodeTotals;
use syntax::{Block, Diagnostic, Diagnostics, FromValue as _, Schema, Scope, Stability, Value, ast};
use tokio::sync::{mpsc, watch};
use tracing::Instrument as _;

use crate::availability::Unavailable;
use crate::component::{BuildError, Component, RunError, UnstableFeature};
use crate::context::{Context, DebugReply, ResourceHold, Setup, Stop};
use crate::exporter;
use crate::footprint::Footprint;
use crate::health::HealthCell;
use crate::instance::{ErasedArguments, Instance, InstanceControl, MAX_DEBUG_REQUESTS, SendUpdate};
use crate::module_source::ModuleSource;
use crate::permission::Permission;
use crate::replicas::Replicas;
use crate::report::EndpointReports;
use crate::serve::HttpCell;
use crate::services::Services;
use crate::supervisor::Supervisor;
use crate::tap::Tap;
use crate::updates::Updates;
use crate::wiring::WiringListeners;

/// The environment that the runtime provides for building a component.
pub struct Host {
    /// Global ID.
    pub id: Arc<str>,
    /// The path of the containing module, or `/` for the root.
    pub module_path: String,
    /// Local ID within the module.
    pub local_id: String,
    /// The component's data directory.
    pub data_path: PathBuf,
    /// The data directories of all components in the configuration.
    pub configured_paths: Arc<HashSet<PathBuf>>,
    /// The application's shared services.
    pub services: Services,
    /// Called with new exports whenever they change. Must return quickly; may be called from any thread.
    pub on_export: Arc<dyn Fn(Value) + Send + Sync>,
}

/// Evaluates a block to arguments.
type Decode = fn(&ast::Block, &Scope) -> Result<Arc<dyn ErasedArguments>, Diagnostics>;

/// The run loop of an instance.
type RunLoop = BoxFuture<'static, Result<(), RunError>>;

/// Builds an instance.
type Build = fn(&Arc<dyn ErasedArguments>, Host, Supervisor) -> Result<Instance, BuildError>;

/// The metadata and constructors of a component type.
#[derive(Clone, Copy)]
pub struct Registration {
    /// The component name used in configurations.
    pub name: &'static str,
    /// The component's stability level.
    pub stability: Stability,
    /// See [`Component::ALTERNATIVE`].
    pub alternative: Option<&'static str>,
    /// If the component requires Linux, the alternative to use on other platforms.
    pub linux_only: Option<&'static str>,
    /// What several replicas do with the component.
    pub replicas: Replicas,
    /// Returns the schema of the arguments.
    pub arguments: fn() -> &'static Schema,
    /// Returns the schema of the exports.
    pub exports: fn() -> &'static Schema,
    os: &'static str,
    decode: Decode,
    unstable_features: fn(&dyn ErasedArguments) -> Vec<UnstableFeature>,
    permissions: fn(Option<&dyn ErasedArguments>) -> Vec<Permission>,
    declare_footprint: fn(&dyn ErasedArguments, &mut Footprint),
    build: Build,
}

impl Registration {
    /// Creates the registration of `C`, to be stored in a `static`.
    #[must_use]
    pub const fn of<C: Component>(replicas: Replicas) -> Self {
        Self {
            name: C::NAME,
            stability: C::STABILITY,
            alternative: C::ALTERNATIVE,
            linux_only: None,
            replicas,
            arguments: C::Arguments::schema,
            exports: C::Exports::schema,
            os: std::env::consts::OS,
            decode: decode::<C::Arguments>,
            unstable_features: unstable_features::<C>,
            permissions: permissions::<C>,
            declare_footprint: declare_footprint::<C>,
            build: build::<C>,
        }
    }

    /// Creates the registration of a component with arguments `A` and exports `E` whose implementation
    /// does not compile on this platform. Combine it with [`Registration::requires_linux`].
    #[must_use]
    pub const fn without_implementation<A: Block + PartialEq + Send + Sync + 'static, E: Block>(
        name: &'static str,
        replicas: Replicas,
    ) -> Self {
        Self {
            name,
            stability: Stability::GenerallyAvailable,
            alternative: None,
            linux_only: None,
            replicas,
            arguments: A::schema,
            exports: E::schema,
            os: std::env::consts::OS,
            decode: decode::<A>,
            unstable_features: |_| Vec::new(),
            permissions: |_| Vec::new(),
            declare_footprint: |_, _| {},
            build: |_, _, _| Err(BuildError::new("this build has no implementation of the component")),
        }
    }

    /// Marks the component as Linux-only. Elsewhere it does nothing, and its warning suggests `remedy`.
    /// Its exports must be lists, which are empty there, except that an exporter keeps its target.
    #[must_use]
    pub const fn requires_linux(self, remedy: &'static str) -> Self {
        Self { linux_only: Some(remedy), ..self }
    }

    /// Returns the registration as it behaves on `os`, a value of [`std::env::consts::OS`]. For tests.
    #[must_use]
    pub const fn on_os(self, os: &'static str) -> Self {
        Self { os, ..self }
    }

    /// Returns the reason if the component is not available on this platform.
    #[must_use]
    pub fn unavailable(&self) -> Option<Unavailable> {
        let remedy = self.linux_only.filter(|_| self.os != "linux")?;
        Some(Unavailable { component: self.name, os: self.os, remedy })
    }

    /// Evaluates a block to arguments, rejecting features below the stability level `minimum`.
    ///
    /// # Errors
    /// Returns all errors in the block, with their positions.
    pub fn decode(
        &self,
        block: &ast::Block,
        scope: &Scope,
        minimum: Stability,
    ) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
        let arguments = (self.decode)(block, scope)?;

        let mut rejected = Diagnostics::new();
        for feature in (self.unstable_features)(&*arguments) {
            let Some(reason) = feature.stability.gate(&feature.description, minimum) else { continue };
            let help = format!("pass `--stability.level={}`", feature.stability);
            rejected.push(Diagnostic::error(block.file(), block.header_span(), reason).with_help(Some(help)));
        }
        rejected.into_result(arguments)
    }

    /// Returns a test double with the same name and arguments. It does no work, and its exports come from the
    /// [`TestDoubles`] service.
    #[must_use]
    pub fn test_double(&self) -> Self {
        Self { build: build_test_double, linux_only: None, ..*self }
    }

    /// Whether the component exports a [`ModuleSource`], which is meant for the runtime and cannot be
    /// referenced by other blocks.
    #[must_use]
    pub fn provides_module_source(&self) -> bool {
        (self.exports)().fields.iter().any(|field| field.type_name == ModuleSource::type_name())
    }

    /// Returns the Kubernetes API permissions that the component needs. If the arguments are unknown, the
    /// result covers all possible arguments.
    #[must_use]
    pub fn permissions(&self, arguments: Option<&dyn ErasedArguments>) -> Vec<Permission> {
        (self.permissions)(arguments)
    }

    /// See [`Component::declare_footprint`].
    pub fn declare_footprint(&self, arguments: &dyn ErasedArguments, footprint: &mut Footprint) {
        (self.declare_footprint)(arguments, footprint);
    }

    /// Builds an instance. Must be called inside the data runtime.
    ///
    /// # Errors
    /// Fails if the component's `build` fails or the arguments have the wrong type.
    pub fn build(&self, arguments: &Arc<dyn ErasedArguments>, host: Host) -> Result<Instance, BuildError> {
        self.build_supervised(arguments, host, Supervisor::default())
    }

    /// Builds an instance that replaces `predecessor`, whose run loop has ended, and inherits its receivers.
    ///
    /// # Errors
    /// As [`Registration::build`]. The receivers keep rejecting input then.
    pub fn rebuild(
        &self,
        arguments: &Arc<dyn ErasedArguments>,
        host: Host,
        predecessor: &InstanceControl,
    ) -> Result<Instance, BuildError> {
        self.build_supervised(arguments, host, predecessor.setup.supervisor.successor())
    }

    fn build_supervised(
        &self,
        arguments: &Arc<dyn ErasedArguments>,
        host: Host,
        supervisor: Supervisor,
    ) -> Result<Instance, BuildError> {
        let Some(unavailable) = self.unavailable() else { return (self.build)(arguments, host, supervisor) };
        let setup = setup(&host, supervisor)?;
        setup.health.degraded(format!("{unavailable}; {}", unavailable.remedy));
        if self.name.starts_with("prometheus.exporter.") {
            // As in Alloy, the target exists so that `targets[0]` evaluates, and scrapes of it fail.
            let memory_addr = &exporter::self_metrics(&setup)?.memory_addr;
            let target = exporter::target(setup.id(), self.name, &exporter::hostname(), memory_addr);
            return Ok(idle_instance(setup, exporter::Exports { targets: vec![target] }.to_value()));
        }
        let fields = (self.exports)().fields.iter();
        let exports = fields.map(|field| (field.name.as_str(), Value::array(Vec::new()))).collect();
        Ok(idle_instance(setup, Value::object(exports)))
    }
}

/// A service for configuration tests that returns the exports of a test double by component ID.
#[derive(Clone)]
pub struct TestDoubles(pub Arc<dyn Fn(&str) -> Value + Send + Sync>);

fn build_test_double(
    _: &Arc<dyn ErasedArguments>,
    host: Host,
    supervisor: Supervisor,
) -> Result<Instance, BuildError> {
    let doubles = host
        .services
        .get::<TestDoubles>()
        .ok_or_else(|| BuildError::new("no test double is registered for this component"))?;
    Ok(idle_instance(setup(&host, supervisor)?, (doubles.0)(&host.id)))
}

/// Returns an instance with constant exports that accepts every update and does no work.
fn idle_instance(setup: Setup, exports: Value) -> Instance {
    let (stop, mut stopped) = watch::channel(None);
    let (debug, _) = mpsc::channel(1);
    let run = async move {
        let _ = stopped.wait_for(Option::is_some).await; // a dropped sender also means stop
        Ok(())
    };
    let control = InstanceControl { setup, update: |_, _| true, updates: Updates::default(), debug, stop };
    Instance { run: Box::pin(run), exports: Some(exports), control }
}

fn decode<A: Block + PartialEq + Send + Sync + 'static>(
    block: &ast::Block,
    scope: &Scope,
) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
    A::decode_component(block, scope).map(|arguments| Arc::new(arguments) as Arc<dyn ErasedArguments>)
}

fn unstable_features<C: Component>(arguments: &dyn ErasedArguments) -> Vec<UnstableFeature> {
    arguments.as_any_ref().downcast_ref().map(C::unstable_features).unwrap_or_default()
}

fn permissions<C: Component>(arguments: Option<&dyn ErasedArguments>) -> Vec<Permission> {
    C::permissions(arguments.and_then(|arguments| arguments.as_any_ref().downcast_ref()))
}

fn declare_footprint<C: Component>(arguments: &dyn ErasedArguments, footprint: &mut Footprint) {
    if let Some(arguments) = arguments.as_any_ref().downcast_ref() {
        C::declare_footprint(arguments, footprint);
    }
}

fn build<C: Component>(
    arguments: &Arc<dyn ErasedArguments>,
    host: Host,
    supervisor: Supervisor,
) -> Result<Instance, BuildError> {
    let Some(typed) = (**arguments).as_any_ref().downcast_ref::<C::Arguments>() else {
        return Err(BuildError::new(format!("arguments have the wrong type for {}", C::NAME)));
    };
    start::<C>(typed.clone(), Updates::new(arguments.clone()), setup(&host, supervisor)?, host.on_export)
}

fn start<C: Component>(
    arguments: C::Arguments,
    updates: Updates,
    setup: Setup,
    on_export: Arc<dyn Fn(Value) + Send + Sync>,
) -> Result<Instance, BuildError> {
    let scope = ComponentScope::new(&setup);
    let build = || scope.account.scope(|| C::build(arguments, &setup));
    let (component, exports) = scope.span.in_scope(|| setup.supervisor.build(build))?;

    let exports = (!setup.defer_exports.load(Ordering::Relaxed)).then_some(exports);
    let value = exports.as_ref().map(Block::to_value);

    let (control, debug_requests, stop) =
        control(setup.clone(), updates.clone(), send_update::<C::Arguments>);
    let context = Context::<C>::new(setup, updates, debug_requests, stop, exports, on_export);
    let run = scope.attach(&control.setup, Box::pin(component.run(context)));

    Ok(Instance { run, exports: value, control })
}

/// Sends new arguments to a component whose arguments have the type `A`. Returns false for another type.
fn send_update<A: 'static>(updates: &Updates, arguments: Arc<dyn ErasedArguments>) -> bool {
    let has_expected_type = (*arguments).as_any_ref().is::<A>();
    if has_expected_type {
        updates.send(arguments);
    }
    has_expected_type
}

/// Returns the control of a new instance, and the receivers of its debug requests and its stop signal.
fn control(
    setup: Setup,
    updates: Updates,
    update: SendUpdate,
) -> (InstanceControl, mpsc::Receiver<DebugReply>, watch::Receiver<Option<Stop>>) {
    let (debug, debug_requests) = mpsc::channel(MAX_DEBUG_REQUESTS);
    let (stop, stop_signal) = watch::channel(None);

    (InstanceControl { setup, update, updates, debug, stop }, debug_requests, stop_signal)
}

/// Attributes the logs and the work of an instance to its component. It is not generic, so it is compiled
/// once instead of once per component type.
struct ComponentScope {
    span: tracing::Span,
    account: CostOwner,
}

impl ComponentScope {
    fn new(setup: &Setup) -> Self {
        // The span adds the component ID to log events, and uses the error level so that it is enabled at
        // every log level. It has no parent, because it would keep the parent open until the component ends.
        let span = tracing::error_span!(parent: None, "component", component_id = setup.id());

        // A subcomponent is started by its parent, whose account it shares.
        let account =
            if setup.supervisor.is_child() { CostOwner::current() } else { CostOwner::named(setup.id()) };

        Self { span, account }
    }

    /// Supervises the run loop of the instance within this scope.
    fn attach(self, setup: &Setup, run: RunLoop) -> RunLoop {
        let supervised = setup.supervisor.clone().run(run);
        Box::pin(self.account.attach(supervised.instrument(self.span)))
    }
}

/// Whether `id` is the component `parent` or one of its subcomponents.
#[must_use]
pub fn is_same_or_subcomponent(id: &str, parent: &str) -> bool {
    id.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Setup {
    /// Builds a subcomponent whose ID is nested under this one ([`is_same_or_subcomponent`]). It shares this
    /// component's metrics and live debugging tap.
    ///
    /// The caller runs, updates and stops the subcomponent. Only its initial exports are available. If it
    /// fails, this component fails too.
    ///
    /// # Errors
    /// Fails if the subcomponent's `build` fails.
    pub fn subcomponent<C: Component>(
        &self,
        name: &str,
        arguments: C::Arguments,
        services: Services,
    ) -> Result<Instance, BuildError> {
        let setup = Self {
            id: format!("{}/{name}", self.id).into(),
            data_path: self.data_path.join(name),
            configured_paths: self.configured_paths.clone(),
            metrics: self.metrics.clone(),
            services,
            health: HealthCell::default(),
            tap: self.tap.clone(),
            endpoints: self.endpoints.clone(),
            http: HttpCell::default(),
            hold: ResourceHold::default(),
            defer_exports: Arc::default(),
            supervisor: self.supervisor.child(),
            wiring_listeners: self.wiring_listeners.clone(),
        };
        start::<C>(arguments, Updates::default(), setup, Arc::new(|_| {}))
    }
}

fn setup(host: &Host, supervisor: Supervisor) -> Result<Setup, BuildError> {
    let labels = HashMap::from([
        ("component_id".to_owned(), host.local_id.clone()),
        ("component_path".to_owned(), host.module_path.clone()),
    ]);
    let registry = Registry::new_custom(None, Some(labels)).map_err(BuildError::new)?;
    let account = host.services.get::<NodeTotals>().map(|ledger| ledger.account(&host.id));
    Ok(Setup {
        id: host.id.clone(),
        data_path: host.data_path.clone(),
        configured_paths: host.configured_paths.clone(),
        metrics: Metrics::with_account(registry, account.unwrap_or_default()),
        services: host.services.clone(),
        health: HealthCell::default(),
        tap: Tap::default(),
        endpoints: EndpointReports::default(),
        http: HttpCell::default(),
        hold: ResourceHold::default(),
        defer_exports: Arc::default(),
        supervisor,
        wiring_listeners: WiringListeners::default(),
    })
}
