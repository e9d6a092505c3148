# Changes network devices and mounts in private namespaces while scraping the collector binary given as $1.
set -eu
[ $$ = 1 ] && mount -t sysfs none /sys && ip link set lo up || exit 1
echo 'prometheus.exporter.unix "a" { set_collectors = ["netclass", "filesystem"] }' > a.alloy
"$1" run a.alloy --server.http.listen-addr=127.0.0.1:12345 2> log &
scrape() { curl -sf --noproxy '*' http://127.0.0.1:12345/api/v0/component/prometheus.exporter.unix.a/metrics -o page; }
until scrape; do kill -0 $! && sleep 0.1 || exit 1; done

# `after CHANGE PATTERN [COUNT]` applies CHANGE, then checks that COUNT lines match PATTERN in each of the next three scrapes.
after() {
    eval "$1"
    for _ in 1 2 3; do
        scrape
        [ "$(grep -c "$2" page)" = "${3:-1}" ] || { echo "after $1: expected ${3:-1} lines matching $2 in:" && cat page && exit 1; } >&2
    done
}
after 'ip link add v0 type veth peer name v1' '^node_network_mtu_bytes{device="v0"} 1500$'
after 'ip link set v0 mtu 1400' '^node_network_mtu_bytes{device="v0"} 1400$'
after 'echo 7 > /sys/class/net/v0/netdev_group' '^node_network_net_dev_group{device="v0"} 7$'
after 'ip link set v0 txqueuelen 9' '^node_network_transmit_queue_length{device="v0"} 9$'
after 'ip link set v0 mode dormant' '^node_network_iface_link_mode{device="v0"} 1$'
after 'ip link set v0 alias uplink' 'ifalias="uplink"'
after 'ip link set v0 address 02:00:00:00:00:01' 'address="02:00:00:00:00:01"'
after 'ip link set v0 up' '^node_network_speed_bytes{device="v0"} 1250000000$'
after 'ip link set v1 up' '^node_network_carrier{device="v0"} 1$'
after 'ip link set v1 down && ip link set v1 up' '^node_network_carrier_up_changes_total{device="v0"} 2$'
after 'ip link set v0 allmulticast on' '^node_network_flags{device="v0"} 4611$'
after 'ip link set v0 down && ip link set v0 name v2' '^node_network_mtu_bytes{device="v2"} 1400$'
after 'ip link delete v2' 'device="v[012]"' 0

mkdir -p above/disk
after 'mount -t tmpfs -o size=1m extra above/disk' '^node_filesystem_size_bytes{device="extra".* 1048576$'
after 'mount -o remount,ro above/disk' '^node_filesystem_readonly{device="extra".* 1$'
after 'mv above moved && mkdir -p above/disk' '^node_filesystem_readonly{device="extra".*/moved/disk".* 1$'
after 'umount moved/disk' 'device="extra"' 0
