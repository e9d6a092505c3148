//! The `discovery.*` components, which find targets.
//!
//! Each component is one module and one entry in [`COMPONENTS`]. A component that refreshes periodically
//! implements [`component::discovery::Discovery`], which consists of arguments and a `refresh` method. One
//! that lists resources from a service's API implements [`polled::Polled`].

pub mod aws;
pub mod azure;
pub mod consul;
pub mod digitalocean;
pub mod dns;
pub mod docker;
pub mod dockerswarm;
pub mod eureka;
pub mod file;
pub mod gce;
pub mod hetzner;
pub mod http;
pub mod ionos;
pub mod kubelet;
pub mod kubernetes;
pub mod kuma;
pub mod linode;
pub mod marathon;
pub mod nomad;
pub mod openstack;
pub mod ovhcloud;
pub mod polled;
pub mod process;
pub mod puppetdb;
pub mod relabel;
mod retry;
pub mod scaleway;
mod target_builder;
#[cfg(test)]
mod test_support;
pub mod triton;
pub mod uyuni;
mod xml_rpc;
pub mod zookeeper;

use component::discovery::DiscoveryComponent;
use component::{Input, Registration, Replicas};
use polled::PollingDiscovery;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<DiscoveryComponent<PollingDiscovery<aws::any::Aws>>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<azure::Azure>>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<consul::Consul>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<consul::agent::ConsulAgent>>>(Replicas::Exports(
        Input::Address("server"),
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<digitalocean::DigitalOcean>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<dns::Dns>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<docker::Docker>>(Replicas::Exports(Input::Address("host"))),
    Registration::of::<DiscoveryComponent<PollingDiscovery<dockerswarm::DockerSwarm>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<aws::ec2::Ec2>>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<eureka::Eureka>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<file::FileDiscovery>>(Replicas::Local),
    Registration::of::<DiscoveryComponent<PollingDiscovery<gce::Gce>>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<hetzner::Hetzner>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<http::Http>>(Replicas::Exports(Input::Address("url"))),
    Registration::of::<DiscoveryComponent<PollingDiscovery<ionos::Ionos>>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<kubelet::Kubelet>>(Replicas::Exports(Input::Address("url"))),
    Registration::of::<DiscoveryComponent<kubernetes::Kubernetes>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<kuma::Kuma>>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<aws::lightsail::Lightsail>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<linode::Linode>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<marathon::Marathon>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<zookeeper::ZooKeeperDiscovery<zookeeper::Nerve>>>>(
        Replicas::Exports(Input::Global),
    ),
    Registration::of::<DiscoveryComponent<PollingDiscovery<nomad::Nomad>>>(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<openstack::OpenStack>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<ovhcloud::OvhCloud>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<process::Processes>>(Replicas::Local)
        .requires_linux("list the targets with discovery.file instead"),
    Registration::of::<DiscoveryComponent<PollingDiscovery<puppetdb::PuppetDb>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<relabel::Relabel>(Replicas::Exports(Input::Targets)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<scaleway::Scaleway>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<
        DiscoveryComponent<PollingDiscovery<zookeeper::ZooKeeperDiscovery<zookeeper::Serverset>>>,
    >(Replicas::Exports(Input::Global)),
    Registration::of::<DiscoveryComponent<PollingDiscovery<triton::Triton>>>(Replicas::Exports(
        Input::Global,
    )),
    Registration::of::<DiscoveryComponent<PollingDiscovery<uyuni::Uyuni>>>(Replicas::Exports(Input::Global)),
];
