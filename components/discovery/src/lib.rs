//! The `discovery.*` components, which find targets.
//!
//! Each component is one module and one entry in [`COMPONENTS`]. A component that refreshes periodically
//! implements [`component::discovery::Discovery`], which consists of arguments and a `refresh` method. One
//! that lists resources from a service's API implements [`polled::Polled`].

#[cfg(feature = "all")]
pub mod aws;
#[cfg(feature = "all")]
pub mod azure;
#[cfg(feature = "all")]
pub mod consul;
#[cfg(feature = "all")]
pub mod digitalocean;
#[cfg(feature = "all")]
pub mod dns;
#[cfg(feature = "all")]
pub mod docker;
#[cfg(feature = "all")]
pub mod dockerswarm;
#[cfg(feature = "all")]
pub mod eureka;
#[cfg(feature = "all")]
pub mod file;
#[cfg(feature = "all")]
mod found;
#[cfg(feature = "all")]
pub mod gce;
#[cfg(feature = "all")]
pub mod hetzner;
pub mod http;
#[cfg(feature = "all")]
pub mod ionos;
#[cfg(feature = "all")]
pub mod kubelet;
#[cfg(feature = "all")]
pub mod kubernetes;
#[cfg(feature = "all")]
pub mod kuma;
#[cfg(feature = "all")]
pub mod linode;
#[cfg(feature = "all")]
pub mod marathon;
#[cfg(feature = "all")]
pub mod nomad;
#[cfg(feature = "all")]
pub mod openstack;
#[cfg(feature = "all")]
pub mod ovhcloud;
#[cfg(feature = "all")]
pub mod polled;
#[cfg(feature = "all")]
pub mod process;
#[cfg(feature = "all")]
pub mod puppetdb;
pub mod relabel;
#[cfg(feature = "all")]
pub mod scaleway;
#[cfg(all(test, feature = "all"))]
mod tried;
#[cfg(feature = "all")]
pub mod triton;
#[cfg(feature = "all")]
pub mod uyuni;
#[cfg(feature = "all")]
mod xml_rpc;
#[cfg(feature = "all")]
pub mod zookeeper;

use component::Registration;
use component::discovery::Discoverer;
#[cfg(feature = "all")]
use polled::Poll;

/// The components of this family.
#[cfg(feature = "all")]
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Discoverer<Poll<aws::any::Aws>>>(),
    Registration::of::<Discoverer<Poll<azure::Azure>>>(),
    Registration::of::<Discoverer<Poll<consul::Consul>>>(),
    Registration::of::<Discoverer<Poll<consul::agent::ConsulAgent>>>(),
    Registration::of::<Discoverer<Poll<digitalocean::DigitalOcean>>>(),
    Registration::of::<Discoverer<dns::Dns>>(),
    Registration::of::<Discoverer<docker::Docker>>(),
    Registration::of::<Discoverer<Poll<dockerswarm::DockerSwarm>>>(),
    Registration::of::<Discoverer<Poll<aws::ec2::Ec2>>>(),
    Registration::of::<Discoverer<Poll<eureka::Eureka>>>(),
    Registration::of::<Discoverer<file::Files>>(),
    Registration::of::<Discoverer<Poll<gce::Gce>>>(),
    Registration::of::<Discoverer<Poll<hetzner::Hetzner>>>(),
    Registration::of::<Discoverer<http::Http>>(),
    Registration::of::<Discoverer<Poll<ionos::Ionos>>>(),
    Registration::of::<Discoverer<kubelet::Kubelet>>(),
    Registration::of::<Discoverer<kubernetes::Kubernetes>>(),
    Registration::of::<Discoverer<Poll<kuma::Kuma>>>(),
    Registration::of::<Discoverer<Poll<aws::lightsail::Lightsail>>>(),
    Registration::of::<Discoverer<Poll<linode::Linode>>>(),
    Registration::of::<Discoverer<Poll<marathon::Marathon>>>(),
    Registration::of::<Discoverer<Poll<zookeeper::Tree<zookeeper::Nerve>>>>(),
    Registration::of::<Discoverer<Poll<nomad::Nomad>>>(),
    Registration::of::<Discoverer<Poll<openstack::OpenStack>>>(),
    Registration::of::<Discoverer<Poll<ovhcloud::OvhCloud>>>(),
    Registration::of::<Discoverer<process::Processes>>(),
    Registration::of::<Discoverer<Poll<puppetdb::PuppetDb>>>(),
    Registration::of::<relabel::Relabel>(),
    Registration::of::<Discoverer<Poll<scaleway::Scaleway>>>(),
    Registration::of::<Discoverer<Poll<zookeeper::Tree<zookeeper::Serverset>>>>(),
    Registration::of::<Discoverer<Poll<triton::Triton>>>(),
    Registration::of::<Discoverer<Poll<uyuni::Uyuni>>>(),
];

/// The components that `collector demo` needs.
#[cfg(not(feature = "all"))]
pub static COMPONENTS: &[Registration] =
    &[Registration::of::<Discoverer<http::Http>>(), Registration::of::<relabel::Relabel>()];
