//! The `os` collector: the version of Windows and the names of the host.

use super::Collector;
use crate::host::Version;
use crate::{Host, Metric, Report};

const INFO: Metric = Metric::gauge("windows_os_info", "Describes the version of Windows. Always 1.");
const HOSTNAME: Metric = Metric::gauge("windows_os_hostname", "The DNS names of the host. Always 1.");

/// The first build of Windows 11, whose registry still names the product Windows 10.
const FIRST_WINDOWS_11_BUILD: u32 = 22000;

/// The `os` collector.
pub struct Os;

impl Collector for Os {
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report) {
        if let Some(version) = report.check("the version of Windows", host.version()) {
            write_info(&version, report);
        }

        if let Some(names) = report.check("the host name", host.dns_names()) {
            let labels = [("hostname", &*names.hostname), ("domain", &names.domain), ("fqdn", &names.fqdn)];
            report.add(HOSTNAME, &labels, 1.0);
        }
    }
}

fn write_info(version: &Version, report: &mut Report) {
    let Version { major, minor, build, revision, .. } = version;

    let mut product = version.product.trim().to_owned();
    if *build >= FIRST_WINDOWS_11_BUILD {
        product = product.replacen(" 10 ", " 11 ", 1);
    }

    let labels = [
        ("product", &*product),
        ("version", &format!("{major}.{minor}.{build}")),
        ("major_version", &major.to_string()),
        ("minor_version", &minor.to_string()),
        ("build_number", &build.to_string()),
        ("revision", &revision.to_string()),
    ];
    report.add(INFO, &labels, 1.0);
}
