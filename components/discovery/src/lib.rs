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
pub mod scaleway;
mod target_builder;
#[cfg(test)]
mod test_support;
pub mod triton;
pub mod uyuni;
mod xml_rpc;
pub mod zookeeper;

use component::Registration;
use component::discovery::DiscoveryComponent;
use polled::Poll;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<DiscoveryComponent<Poll<aws::any::Aws>>>(),
    Registration::of::<DiscoveryComponent<Poll<azure::Azure>>>(),
    Registration::of::<DiscoveryComponent<Poll<consul::Consul>>>(),
    Registration::of::<DiscoveryComponent<Poll<consul::agent::ConsulAgent>>>(),
    Registration::of::<DiscoveryComponent<Poll<digitalocean::DigitalOcean>>>(),
    Registration::of::<DiscoveryComponent<dns::Dns>>(),
    Registration::of::<DiscoveryComponent<docker::Docker>>(),
    Registration::of::<DiscoveryComponent<Poll<dockerswarm::DockerSwarm>>>(),
    Registration::of::<DiscoveryComponent<Poll<aws::ec2::Ec2>>>(),
    Registration::of::<DiscoveryComponent<Poll<eureka::Eureka>>>(),
    Registration::of::<DiscoveryComponent<file::Files>>(),
    Registration::of::<DiscoveryComponent<Poll<gce::Gce>>>(),
    Registration::of::<DiscoveryComponent<Poll<hetzner::Hetzner>>>(),
    Registration::of::<DiscoveryComponent<http::Http>>(),
    Registration::of::<DiscoveryComponent<Poll<ionos::Ionos>>>(),
    Registration::of::<DiscoveryComponent<kubelet::Kubelet>>(),
    Registration::of::<DiscoveryComponent<kubernetes::Kubernetes>>(),
    Registration::of::<DiscoveryComponent<Poll<kuma::Kuma>>>(),
    Registration::of::<DiscoveryComponent<Poll<aws::lightsail::Lightsail>>>(),
    Registration::of::<DiscoveryComponent<Poll<linode::Linode>>>(),
    Registration::of::<DiscoveryComponent<Poll<marathon::Marathon>>>(),
    Registration::of::<DiscoveryComponent<Poll<zookeeper::Tree<zookeeper::Nerve>>>>(),
    Registration::of::<DiscoveryComponent<Poll<nomad::Nomad>>>(),
    Registration::of::<DiscoveryComponent<Poll<openstack::OpenStack>>>(),
    Registration::of::<DiscoveryComponent<Poll<ovhcloud::OvhCloud>>>(),
    Registration::of::<DiscoveryComponent<process::Processes>>(),
    Registration::of::<DiscoveryComponent<Poll<puppetdb::PuppetDb>>>(),
    Registration::of::<relabel::Relabel>(),
    Registration::of::<DiscoveryComponent<Poll<scaleway::Scaleway>>>(),
    Registration::of::<DiscoveryComponent<Poll<zookeeper::Tree<zookeeper::Serverset>>>>(),
    Registration::of::<DiscoveryComponent<Poll<triton::Triton>>>(),
    Registration::of::<DiscoveryComponent<Poll<uyuni::Uyuni>>>(),
];
