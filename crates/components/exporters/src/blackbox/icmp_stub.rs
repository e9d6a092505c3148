//! Replaces the `icmp` prober on platforms other than Linux.

use component::exporter::Families;

use super::Probe;
use super::config::Icmp;

pub async fn run(_: &Probe<'_>, _: &Icmp, _: &mut Families) -> Result<(), String> {
    Err("the icmp prober is not available on this platform; use the tcp prober, or probe from Linux"
        .to_owned())
}
