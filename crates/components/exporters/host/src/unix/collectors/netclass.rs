//! The `netclass` collector, which reads the properties of network devices from `/sys/class/net`.
//!
//! Each device has 22 files that rarely change. They are read again only if a netlink dump, which covers all
//! devices in one request, differs from the previous one.

use std::io;

use component::exporter::{Kind, Page};

use super::super::filter::Filter;
use super::super::host::Host;
use super::super::netlink::{Netlink, attributes, read_u32};

/// Files in `/sys/class/net/<device>`, with their metric name and type, and whether they can change.
const PROPERTIES: [(&str, &str, Kind, bool); 14] = [
    ("carrier", "carrier", Kind::Gauge, true),
    ("carrier_changes", "carrier_changes_total", Kind::Counter, true),
    ("carrier_up_count", "carrier_up_changes_total", Kind::Counter, true),
    ("carrier_down_count", "carrier_down_changes_total", Kind::Counter, true),
    ("dev_id", "device_id", Kind::Gauge, false),
    ("dormant", "dormant", Kind::Gauge, true),
    ("ifindex", "iface_id", Kind::Gauge, false),
    ("iflink", "iface_link", Kind::Gauge, true),
    ("link_mode", "iface_link_mode", Kind::Gauge, true),
    ("mtu", "mtu_bytes", Kind::Gauge, true),
    ("name_assign_type", "name_assign_type", Kind::Gauge, false),
    ("netdev_group", "net_dev_group", Kind::Gauge, true),
    ("tx_queue_len", "transmit_queue_length", Kind::Gauge, true),
    ("type", "protocol_type", Kind::Gauge, true),
];

const IFINDEX: usize = 6;
/// Netlink is not used if there are more than this many devices per reported device, because dumping a device
/// costs the kernel as much as reading a few files.
const MAX_DEVICES_PER_REPORTED: usize = 4;

/// From `include/uapi/linux/rtnetlink.h` and `if_link.h`.
const RTM_GETLINK: u16 = 18;
const IFINFOMSG: usize = 16;
const IFLA_ADDRESS: u16 = 1;
const IFLA_IFNAME: u16 = 3;
const IFLA_EXT_MASK: u16 = 29;
const RTEXT_FILTER_SKIP_STATS: u32 = 8;
/// The netlink attributes that correspond to the files: address, broadcast, name, MTU, link, queue length,
/// state, mode, alias, group, carrier and its three counters. Type, index and dormancy are in `ifinfomsg`.
const TRACKED_ATTRIBUTES: [u16; 14] =
    [IFLA_ADDRESS, 2, IFLA_IFNAME, 4, 5, 13, 16, 17, 20, 27, 33, 35, 47, 48];

pub struct Netclass {
    filter: Filter,
    ignore_invalid_speed: bool,
    netlink: Option<Netlink>,
    cached: Option<CachedScrape>,
}

/// The devices of an earlier scrape, their rendered metrics, and the netlink dump at that time.
struct CachedScrape {
    devices: Vec<Device>,
    page: String,
    links: Vec<u8>,
    uevent_seqnum: Option<u64>,
}

impl Netclass {
    pub fn new(filter: Filter, ignore_invalid_speed: bool) -> Self {
        Self { filter, ignore_invalid_speed, netlink: None, cached: None }
    }

    pub fn collect(&mut self, host: &mut Host, out: &mut Page) -> io::Result<()> {
        if let Some(cached) = self.cached.take()
            && cached.uevent_seqnum == host.uevent_seqnum
            && self.links().is_some_and(|links| links == cached.links)
            && cached.devices.iter().all(|device| device.is_unchanged(host))
        {
            out.append(&self.cached.insert(cached).page);
            return Ok(());
        }
        let names = host.sys_names("class/net")?;
        // `bonding_masters` is a file, not a device.
        let all_devices: Vec<&String> = names.iter().filter(|name| *name != "bonding_masters").collect();
        let names: Vec<&String> =
            all_devices.iter().copied().filter(|name| self.filter.matches(name)).collect();
        let use_netlink =
            host.uevent_seqnum.is_some() && all_devices.len() <= names.len() * MAX_DEVICES_PER_REPORTED;
        let links = if use_netlink { self.links() } else { None };
        let devices: Vec<Device> = names.iter().map(|name| Device::read(name, host)).collect();
        let mut page = Page::default();
        write_metrics(&devices, self.ignore_invalid_speed, &mut page);
        let page = page.finish();
        out.append(&page);
        // Dump again, because a device may have changed while its files were read.
        let links = links.filter(|links| {
            dump_matches_devices(links, all_devices.len(), &devices) && self.links().as_ref() == Some(links)
        });
        self.cached =
            links.map(|links| CachedScrape { devices, page, links, uevent_seqnum: host.uevent_seqnum });
        Ok(())
    }

    /// Dumps all devices as a list of attributes: for each device, its `ifinfomsg` as type 0, followed by the
    /// attributes in [`TRACKED_ATTRIBUTES`]. Returns `None` if netlink is unavailable.
    fn links(&mut self) -> Option<Vec<u8>> {
        let mut netlink = self.netlink.take().or_else(|| Netlink::open(None).ok())?;
        let mut request = Vec::from([0; IFINFOMSG]);
        push_attribute(IFLA_EXT_MASK, &RTEXT_FILTER_SKIP_STATS.to_ne_bytes(), &mut request);
        let mut links = Vec::with_capacity(1024);
        let mut add = |link: &[u8]| {
            let (head, rest) = link.split_at_checked(IFINFOMSG)?;
            push_attribute(0, head, &mut links);
            let reported = attributes(rest).filter(|(kind, _)| TRACKED_ATTRIBUTES.contains(kind));
            reported.for_each(|(kind, value)| push_attribute(kind, value, &mut links));
            Some(())
        };
        netlink.dump(RTM_GETLINK, &request, &mut add).ok()?;
        self.netlink = Some(netlink);
        Some(links)
    }
}

fn push_attribute(kind: u16, value: &[u8], attributes: &mut Vec<u8>) {
    attributes.extend_from_slice(&(4 + value.len() as u16).to_ne_bytes());
    attributes.extend_from_slice(&kind.to_ne_bytes());
    attributes.extend_from_slice(value);
    attributes.resize(attributes.len().next_multiple_of(4), 0);
}

/// Returns whether the netlink dump describes these devices. A container may have the host's `/sys` but its
/// own network namespace.
fn dump_matches_devices(links: &[u8], count: usize, devices: &[Device]) -> bool {
    let mut dumped: Vec<(Option<f64>, &[u8], String)> = Vec::new();
    for (kind, value) in attributes(links) {
        match (kind, dumped.last_mut()) {
            (0, _) => dumped.push((read_u32(value, 4).map(f64::from), &[], String::new())),
            (IFLA_IFNAME, Some((_, name, _))) => *name = value.strip_suffix(&[0]).unwrap_or(value),
            (IFLA_ADDRESS, Some((.., address))) => {
                *address = value.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":");
            }
            _ => {}
        }
    }
    dumped.sort_by_key(|(_, name, _)| *name);
    let is_in_dump = |device: &Device| {
        let position = dumped.binary_search_by_key(&device.name.as_bytes(), |(_, name, _)| name);
        let Ok(index) = position else { return false };
        let (ifindex, _, address) = &dumped[index];
        *ifindex == device.properties[IFINDEX] && *address == device.string_attributes[0]
    };
    dumped.len() == count && devices.iter().all(is_in_dump)
}

/// The properties of a network device.
struct Device {
    name: String,
    properties: [Option<f64>; PROPERTIES.len()],
    /// In the order of [`Device::STRING_ATTRIBUTES`].
    string_attributes: [String; 4],
    sysfs_only: SysfsOnlyProperties,
}

/// The properties that netlink does not report, or reports differently.
#[derive(PartialEq)]
struct SysfsOnlyProperties {
    assign_type: Option<f64>,
    flags: Option<f64>,
    /// The speed in Mbit/s. It is missing or -1 if unknown.
    speed: Option<f64>,
    duplex: String,
}

impl Device {
    const STRING_ATTRIBUTES: [&'static str; 4] = ["address", "broadcast", "operstate", "ifalias"];

    fn read(name: &str, host: &mut Host) -> Self {
        let properties = PROPERTIES.map(|(file, _, _, is_mutable)| {
            if is_mutable {
                host.sys_number(&attribute_path(name, file)).ok()
            } else {
                host.sys_constant(&attribute_path(name, file))
            }
        });
        let string_attributes =
            Self::STRING_ATTRIBUTES.map(|file| host.sys(&attribute_path(name, file)).unwrap_or_default());
        Self {
            name: name.to_owned(),
            properties,
            string_attributes,
            sysfs_only: SysfsOnlyProperties::read(name, host),
        }
    }

    fn is_unchanged(&self, host: &mut Host) -> bool {
        // The kernel reports no speed for a device that is down.
        let is_up = self.sysfs_only.flags.is_none_or(|flags| flags as u64 & 1 == 1);
        let current = if is_up {
            SysfsOnlyProperties::read(&self.name, host)
        } else {
            SysfsOnlyProperties::read_without_speed(&self.name, host)
        };
        current == self.sysfs_only
    }
}

impl SysfsOnlyProperties {
    fn read(name: &str, host: &mut Host) -> Self {
        let properties = Self::read_without_speed(name, host);
        let speed = host.sys_number(&attribute_path(name, "speed")).ok();
        let duplex = host.sys(&attribute_path(name, "duplex")).unwrap_or_default();
        Self { speed, duplex, ..properties }
    }

    fn read_without_speed(name: &str, host: &mut Host) -> Self {
        let [assign_type, flags] =
            ["addr_assign_type", "flags"].map(|file| host.sys_number(&attribute_path(name, file)).ok());
        Self { assign_type, flags, speed: None, duplex: String::new() }
    }
}

fn attribute_path(device: &str, file: &str) -> String {
    ["class/net/", device, "/", file].concat()
}

fn write_metrics(devices: &[Device], ignore_invalid_speed: bool, out: &mut Page) {
    const HELP: &str = "Attribute from /sys/class/net.";
    let write_family = |family: &mut Page, value: &dyn Fn(&Device) -> Option<f64>| {
        for device in devices {
            if let Some(value) = value(device) {
                family.add(&[("device", &*device.name)], value);
            }
        }
    };
    for (index, (_, name, kind, _)) in PROPERTIES.iter().enumerate() {
        write_family(out.family(format_args!("node_network_{name}"), HELP, *kind), &|device| {
            device.properties[index]
        });
    }
    write_family(out.gauge("node_network_address_assign_type", HELP), &|device| {
        device.sysfs_only.assign_type
    });
    write_family(out.gauge("node_network_flags", HELP), &|device| device.sysfs_only.flags);
    write_family(
        out.gauge("node_network_speed_bytes", "Speed of a network device in bytes per second."),
        &|device| {
            device
                .sysfs_only
                .speed
                .filter(|speed| *speed >= 0.0 || !ignore_invalid_speed)
                .map(|speed| speed * 1e6 / 8.0)
        },
    );
    write_family(out.gauge("node_network_up", "Whether the network device is up."), &|device| {
        Some(f64::from(u8::from(device.string_attributes[2] == "up")))
    });
    let family = out.gauge("node_network_info", "Network device information. The value is always 1.");
    for device in devices {
        let admin_state = device
            .sysfs_only
            .flags
            .map_or("unknown", |flags| if flags as u64 & 1 == 1 { "up" } else { "down" });
        let mut labels = vec![
            ("device", &*device.name),
            ("adminstate", admin_state),
            ("duplex", &device.sysfs_only.duplex),
        ];
        labels.extend(
            Device::STRING_ATTRIBUTES.into_iter().zip(device.string_attributes.iter().map(String::as_str)),
        );
        family.add(&labels, 1.0);
    }
}
