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
mod found;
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
#[cfg(test)]
mod tried;
pub mod triton;
pub mod uyuni;
mod xml_rpc;
pub mod zookeeper;

use component::Registration;
use component::discovery::Discoverer;
use polled::Poll;

/// The components of this family.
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
