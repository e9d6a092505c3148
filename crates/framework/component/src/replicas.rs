//! What several replicas of the collector do with a component. The reference and the overview of
//! clustering come from this declaration.

/// The behavior of a component that every node of a cluster runs with the same configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replicas {
    /// Each node works independently, on its own host or on the data that reaches it.
    Local,
    /// Each node exports the targets of the input. The component that reads them shares the work.
    Exports(Input),
    /// The nodes divide the input that they would send alike, unless the `clustering` block disables that.
    Clustered(Input),
    /// The result covers the data of all nodes that share the work, unless the `clustering` block disables that.
    Combined,
    /// A message broker divides the input among the nodes, as Kafka does in a consumer group.
    Brokered,
    /// One node does the work, without a setting.
    Leader,
    /// The result needs related data on one node, so the nodes forward that to one owner.
    Routed(Related),
    /// Each node sends the data that reaches it, and the nodes keep each series in order together.
    Ordered,
}

impl Replicas {
    /// Whether nodes with equal [footprints](crate::Footprint) can share the component's work.
    #[must_use]
    pub const fn can_share(self) -> bool {
        matches!(self, Self::Clustered(_) | Self::Combined | Self::Routed(_) | Self::Ordered)
    }
}

/// What a component reads, which determines whether all nodes read the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// Something that is the same for all nodes at any address, such as the Kubernetes API or a cloud API.
    Global,
    /// Like [`Input::Global`], unless the `node_filter` block is enabled.
    NodeFiltered,
    /// The targets in the `targets` argument and in `target` blocks.
    Targets,
    /// The server in the argument with this name. If the argument is optional, it defaults to the own host.
    Address(&'static str),
}

/// The data that a stateful component must receive on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Related {
    /// All spans of a trace.
    Trace,
    /// All spans of an instance of a service.
    Instance,
    /// All reports of a host.
    Host,
    /// All points of a series.
    Series,
    /// The pushed samples of a series, which its receiver needs in order.
    Samples,
    /// The resources of a job, and its points if they have no instance.
    Job,
}
