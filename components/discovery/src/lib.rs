//! The family `discovery.*`: where targets come from. Each component is a file or folder and one line in
//! [`COMPONENTS`]. A component that asks somebody at intervals is a [`component::discovery::Discovery`]:
//! arguments plus one `refresh`; one that asks
//! a service for its machines is [`polled::Polled`].

#[cfg(feature = "all")]
pub mod aws;
#[cfg(feature = "all")]
pub mod azure;
#[cfg(feature = "all")]
pub mod consul;
#[cfg(feature = "all")]
pub mod digitalocean;
pub mod dns;
#[cfg(feature = "all")]
pub mod docker;
#[cfg(feature = "all")]
pub mod dockerswarm;
#[cfg(feature = "all")]
pub mod eureka;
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
pub static COMPONENTS: &[Registration] = &[
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<aws::any::Aws>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<azure::Azure>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<consul::Consul>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<consul::agent::ConsulAgent>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<digitalocean::DigitalOcean>>>(),
    Registration::of::<Discoverer<dns::Dns>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<docker::Docker>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<dockerswarm::DockerSwarm>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<aws::ec2::Ec2>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<eureka::Eureka>>>(),
    Registration::of::<Discoverer<file::Files>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<gce::Gce>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<hetzner::Hetzner>>>(),
    Registration::of::<Discoverer<http::Http>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<ionos::Ionos>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<kubelet::Kubelet>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<kubernetes::Kubernetes>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<kuma::Kuma>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<aws::lightsail::Lightsail>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<linode::Linode>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<marathon::Marathon>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<zookeeper::Tree<zookeeper::Nerve>>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<nomad::Nomad>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<openstack::OpenStack>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<ovhcloud::OvhCloud>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<process::Processes>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<puppetdb::PuppetDb>>>(),
    Registration::of::<relabel::Relabel>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<scaleway::Scaleway>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<zookeeper::Tree<zookeeper::Serverset>>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<triton::Triton>>>(),
    #[cfg(feature = "all")]
    Registration::of::<Discoverer<Poll<uyuni::Uyuni>>>(),
];
