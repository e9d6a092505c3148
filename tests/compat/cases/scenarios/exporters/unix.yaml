# Only collectors that read nothing but these files are enabled.
# The labels of the build_info series describe the build and the machine.
defaults:
  files:
    proc/stat: |
      cpu  30 2 10 900 4 1 2 3 5 1
      cpu0 10 1 5 400 2 1 1 2 3 1
      cpu1 20 1 5 500 2 0 1 1 2 0
      intr 77 1 2
      ctxt 88
      btime 1600000000
      processes 99
      procs_running 2
      procs_blocked 1
      softirq 55 1 2 3 4 5 6 7 8 9 10
    proc/loadavg: "0.10 0.25 1.50 2/300 4000\n"
    proc/meminfo: |
      MemTotal:  2048 kB
      MemFree:  512 kB
      Active(anon):  7 kB
      HugePages_Total:  3
      Hugepagesize:  2048 kB
      DirectMap4k:  9 kB
      Zswap: 5 kB
      Unaccepted: 6 kB
      SecPageTables: 8 kB
      Percpu: 4 kB
    proc/vmstat: |
      nr_free_pages 1
      pgpgin 2
      pswpout 3
      pgmajfault 4
      oom_kill 5
    proc/buddyinfo: "Node 0, zone      DMA      1      2      3\n"
    proc/cgroups: "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpu\t2\t40\t1\n"
    proc/interrupts: |2
            CPU0  CPU1
        0:  10  11  IO-APIC  2-edge  timer
      NMI:  1  2  Non-maskable interrupts
      ERR:  0
    proc/softirqs: |2
            CPU0  CPU1
        HI:  1  2
        TIMER:  3  4
        NET_RX:  5  6
    proc/mdstat: |
      Personalities : [raid1]
      md0 : active raid1 sdb1[1] sda1[0](F) sdc1[2](S)
            1000 blocks super 1.2 [2/1] [_U]
            [==>..................]  recovery = 12.5% (125/1000) finish=1.0min speed=100K/sec

      md1 : inactive sdd1[0](S)
            500 blocks

      unused devices: <none>
    proc/schedstat: |
      version 15
      timestamp 1
      cpu0 1 2 3 4 5 6 7000000000 8000000000 9
    proc/pressure/cpu: |
      some avg10=0.00 avg60=0.00 avg300=0.00 total=1500000
      full avg10=0.00 avg60=0.00 avg300=0.00 total=0
    proc/pressure/io: |
      some avg10=0.00 avg60=0.00 avg300=0.00 total=25
      full avg10=0.00 avg60=0.00 avg300=0.00 total=13
    proc/pressure/memory: |
      some avg10=0.00 avg60=0.00 avg300=0.00 total=7
      full avg10=0.00 avg60=0.00 avg300=0.00 total=3
    proc/net/netstat: |
      TcpExt: SyncookiesSent ListenDrops TW TCPTimeouts TCPOFOQueue TCPRcvQDrop
      TcpExt: 1 2 3 4 5 6
      IpExt: InOctets InMcastPkts
      IpExt: 7 8
    proc/net/snmp: |
      Ip: Forwarding InReceives
      Ip: 1 2
      Tcp: MaxConn ActiveOpens CurrEstab InErrs
      Tcp: -1 3 4 5
      Udp: InDatagrams NoPorts RcvbufErrors
      Udp: 6 7 8
    proc/net/snmp6: |
      Ip6InOctets 1
      Icmp6InMsgs 2
      Udp6NoPorts 3
    proc/net/sockstat: |
      sockets: used 20
      TCP: inuse 1 orphan 2 tw 3 alloc 4 mem 0
      UDP: inuse 6 mem 0
      FRAG: inuse 0 memory 8
    proc/net/sockstat6: "TCP6: inuse 9\n"
    proc/net/softnet_stat: "0000000a 00000001 00000002 00000000 00000000 00000000 00000000 00000000 00000003 00000004 00000005 00000006 00000000\n"
    proc/net/udp: |2
        sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops
         1: 0100007F:0035 00000000:0000 07 00000010:00000020 00:00000000 00000000     0        0 100 2 0000000000000000 0
    proc/net/arp: |
      IP address HW type Flags HW address Mask Device
      192.0.2.1 0x1 0x2 00:00:5e:00:53:01 * eth0
      192.0.2.2 0x1 0x0 00:00:00:00:00:00 * eth0
    proc/net/stat/nf_conntrack: |
      entries  searched found new invalid ignore delete delete_list insert insert_failed drop early_drop icmp_error  expect_new expect_create expect_delete search_restart
      00000001 00000002 00000003 00000004 00000005 00000006 00000007 00000008 00000009 0000000a 0000000b 0000000c 0000000d 0000000e 0000000f 00000010 00000011
    proc/net/ip_vs_stats: |2
         Total Incoming Outgoing         Incoming         Outgoing
         Conns  Packets  Packets            Bytes            Bytes
            1A       2B       3C               4D               5E

       Conns/s   Pkts/s   Pkts/s          Bytes/s          Bytes/s
             0        0        0                0                0
    proc/net/ip_vs: |
      IP Virtual Server version 1.2.1 (size=4096)
      Prot LocalAddress:Port Scheduler Flags
        -> RemoteAddress:Port Forward Weight ActiveConn InActConn
      TCP  C0000201:0050 wlc
        -> C0000202:1F90      Masq    100    2          3
      FWM  0000000A wlc
        -> C0000203:0050      Route   1    4          5
    proc/net/rpc/nfs: |
      net 1 2 3 4
      rpc 5 6 7
      proc3 22 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21
    proc/spl/kstat/zfs/arcstats: |
      6 1 0x01 91 4368 1 2
      name type data
      hits 4 10
      size 4 5
    proc/spl/kstat/zfs/tank/state: "ONLINE\n"
    proc/spl/kstat/zfs/tank/objset-0x1: |
      23 1 0x01 7 2160 1 2
      name type data
      dataset_name 7 tank/a
      writes 4 3
    proc/sys/fs/file-nr: "100\t0\t9000\n"
    proc/sys/kernel/random/entropy_avail: "256\n"
    proc/sys/kernel/random/poolsize: "256\n"
    proc/sys/net/netfilter/nf_conntrack_count: "12\n"
    proc/sys/net/netfilter/nf_conntrack_max: "65536\n"
    proc/sys/vm/swappiness: "60\n"
    proc/sys/net/ipv4/tcp_rmem: "1\t2\t3\n"
    proc/sys/kernel/ostype: "Linux\n"
    sys/class/net/eth0/address: "00:00:5e:00:53:02\n"
    sys/class/net/eth0/broadcast: "ff:ff:ff:ff:ff:ff\n"
    sys/class/net/eth0/duplex: "full\n"
    sys/class/net/eth0/operstate: "up\n"
    sys/class/net/eth0/mtu: "1500\n"
    sys/class/net/eth0/speed: "1000\n"
    sys/class/net/eth0/carrier: "1\n"
    sys/class/net/eth0/carrier_changes: "2\n"
    sys/class/net/eth0/flags: "0x1003\n"
    sys/class/net/eth0/ifindex: "2\n"
    sys/class/net/eth0/iflink: "2\n"
    sys/class/net/eth0/type: "1\n"
    sys/class/net/eth0/tx_queue_len: "1000\n"
    sys/class/net/eth0/ifalias: "uplink\n"
    sys/class/net/eth0/dev_id: "0x0\n"
    sys/class/net/bond0/operstate: "down\n"
    sys/class/net/bond0/speed: "-1\n"
    sys/class/net/bond0/flags: "0x1002\n"
    sys/class/net/bond0/bonding/slaves: "eth0\n"
    sys/class/net/bond0/lower_eth0/bonding_slave/mii_status: "up\n"
    sys/class/net/bonding_masters: "bond0\n"
    sys/devices/system/cpu/isolated: "1\n"
    sys/devices/system/cpu/offline: "\n"
    sys/devices/system/cpu/cpu0/online: "1\n"
    sys/devices/system/cpu/cpu0/topology/core_id: "0\n"
    sys/devices/system/cpu/cpu0/topology/physical_package_id: "0\n"
    sys/devices/system/cpu/cpu0/thermal_throttle/core_throttle_count: "3\n"
    sys/devices/system/cpu/cpu0/thermal_throttle/package_throttle_count: "4\n"
    sys/devices/system/cpu/cpu0/cpufreq/cpuinfo_max_freq: "3000000\n"
    sys/devices/system/cpu/cpu0/cpufreq/cpuinfo_min_freq: "800000\n"
    sys/devices/system/cpu/cpu0/cpufreq/cpuinfo_transition_latency: "0\n"
    sys/devices/system/cpu/cpu0/cpufreq/scaling_cur_freq: "1200000\n"
    sys/devices/system/cpu/cpu0/cpufreq/scaling_max_freq: "2900000\n"
    sys/devices/system/cpu/cpu0/cpufreq/scaling_min_freq: "900000\n"
    sys/devices/system/cpu/cpu0/cpufreq/scaling_governor: "powersave\n"
    sys/devices/system/cpu/cpu0/cpufreq/scaling_available_governors: "performance powersave\n"
    sys/devices/system/cpu/cpu0/cpufreq/scaling_driver: "x\n"
    sys/devices/system/cpu/cpu0/cpufreq/related_cpus: "0\n"
    sys/devices/system/cpu/cpu0/cpufreq/scaling_setspeed: "<unsupported>\n"
    sys/class/dmi/id/bios_vendor: "Tea\n"
    sys/class/dmi/id/product_name: "Pot 1\n"
    sys/class/dmi/id/board_name: "\n"
    sys/devices/system/edac/mc/mc0/ce_count: "1\n"
    sys/devices/system/edac/mc/mc0/ce_noinfo_count: "2\n"
    sys/devices/system/edac/mc/mc0/ue_count: "3\n"
    sys/devices/system/edac/mc/mc0/ue_noinfo_count: "4\n"
    sys/devices/system/edac/mc/mc0/csrow0/ce_count: "5\n"
    sys/devices/system/edac/mc/mc0/csrow0/ue_count: "6\n"
    sys/class/hwmon/hwmon0/name: "core-temp\n"
    sys/class/hwmon/hwmon0/temp1_input: "45500\n"
    sys/class/hwmon/hwmon0/temp1_label: "Package id 0\n"
    sys/class/hwmon/hwmon0/temp1_crit: "100000\n"
    sys/class/hwmon/hwmon0/temp1_crit_alarm: "0\n"
    sys/class/hwmon/hwmon0/fan1_input: "1200\n"
    sys/class/hwmon/hwmon0/in0_input: "1100\n"
    sys/class/hwmon/hwmon0/power1_average: "5000000\n"
    sys/class/hwmon/hwmon0/curr1_input: "250\n"
    sys/class/hwmon/hwmon0/energy1_input: "7000000\n"
    sys/class/hwmon/hwmon0/pwm1: "128\n"
    sys/class/hwmon/hwmon0/pwm1_enable: "2\n"
    sys/class/hwmon/hwmon0/humidity1_input: "40000\n"
    sys/class/thermal/thermal_zone0/type: "acpitz\n"
    sys/class/thermal/thermal_zone0/temp: "71\n"
    sys/class/thermal/thermal_zone0/policy: "step_wise\n"
    sys/class/thermal/cooling_device0/type: "Processor\n"
    sys/class/thermal/cooling_device0/cur_state: "1\n"
    sys/class/thermal/cooling_device0/max_state: "3\n"
    sys/class/power_supply/BAT0/type: "Battery\n"
    sys/class/power_supply/BAT0/status: "Discharging\n"
    sys/class/power_supply/BAT0/capacity: "80\n"
    sys/class/power_supply/BAT0/energy_now: "30000000\n"
    sys/class/power_supply/BAT0/voltage_now: "12000000\n"
    sys/class/power_supply/BAT0/temp: "305\n"
    sys/class/power_supply/BAT0/present: "1\n"
    sys/class/power_supply/BAT0/model_name: "Cell\n"
    sys/class/power_supply/BAT0/cycle_count: "7\n"
    sys/class/powercap/intel-rapl:0/name: "package-0\n"
    sys/class/powercap/intel-rapl:0/energy_uj: "1500000\n"
    sys/class/powercap/intel-rapl:0/max_energy_range_uj: "9000000\n"
    sys/class/nvme/nvme0/model: "Disk  \n"
    sys/class/nvme/nvme0/serial: "S1\n"
    sys/class/nvme/nvme0/state: "live\n"
    sys/class/nvme/nvme0/firmware_rev: "1.0\n"
    sys/class/nvme/nvme0/cntlid: "1\n"
    sys/kernel/mm/ksm/full_scans: "1\n"
    sys/kernel/mm/ksm/merge_across_nodes: "1\n"
    sys/kernel/mm/ksm/pages_shared: "2\n"
    sys/kernel/mm/ksm/pages_sharing: "3\n"
    sys/kernel/mm/ksm/pages_to_scan: "4\n"
    sys/kernel/mm/ksm/pages_unshared: "5\n"
    sys/kernel/mm/ksm/pages_volatile: "6\n"
    sys/kernel/mm/ksm/run: "1\n"
    sys/kernel/mm/ksm/sleep_millisecs: "20\n"
    sys/devices/system/node/node0/meminfo: |
      Node 0 MemTotal: 2048 kB
      Node 0 Active(anon): 7 kB
      Node 0 HugePages_Free: 1
    sys/devices/system/node/node0/numastat: |
      numa_hit 5
      numa_miss 6
    sys/class/scsi_tape/st0/stats/in_flight: "1\n"
    sys/class/scsi_tape/st0/stats/io_ns: "2000\n"
    sys/class/scsi_tape/st0/stats/other_cnt: "3\n"
    sys/class/scsi_tape/st0/stats/read_byte_cnt: "4\n"
    sys/class/scsi_tape/st0/stats/read_cnt: "5\n"
    sys/class/scsi_tape/st0/stats/read_ns: "6000\n"
    sys/class/scsi_tape/st0/stats/resid_cnt: "7\n"
    sys/class/scsi_tape/st0/stats/write_byte_cnt: "8\n"
    sys/class/scsi_tape/st0/stats/write_cnt: "9\n"
    sys/class/scsi_tape/st0/stats/write_ns: "1000\n"
    root/etc/os-release: |
      NAME="Tea Linux"
      ID=tea
      ID_LIKE=debian
      VERSION_ID="12.04"
      PRETTY_NAME="Tea 12"
  quiet: 3
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
    - {name: node_scrape_collector_duration_seconds|node_textfile_mtime_seconds|promhttp_.*_requests_total, field: value}
cases:
  - name: collectors
    config: |
      prometheus.exporter.unix "e" {
        procfs_path = "${DIR}/proc"
        sysfs_path = "${DIR}/sys"
        rootfs_path = "${DIR}/root"
        udev_data_path = "${DIR}/udev"
        set_collectors = ["arp", "bonding", "buddyinfo", "cgroups", "conntrack", "cpu", "cpufreq", "dmi", "edac", "entropy", "filefd", "hwmon", "interrupts", "ipvs", "ksmd", "loadavg", "mdadm", "meminfo", "meminfo_numa", "netclass", "netstat", "nfs", "nvme", "os", "powersupplyclass", "pressure", "rapl", "schedstat", "sockstat", "softirqs", "softnet", "stat", "tapestats", "thermal_zone", "udp_queues", "vmstat", "zfs"]
        arp {
          netlink = false
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.unix.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: filters
    config: |
      prometheus.exporter.unix "e" {
        procfs_path = "${DIR}/proc"
        sysfs_path = "${DIR}/sys"
        rootfs_path = "${DIR}/root"
        udev_data_path = "${DIR}/udev"
        set_collectors = ["arp", "cpu", "hwmon", "ipvs", "netclass", "netstat", "powersupplyclass", "sysctl", "tapestats", "vmstat"]
        arp {
          netlink = false
          device_exclude = "eth"
        }
        cpu {
          guest = false
        }
        hwmon {
          chip_exclude = "core"
        }
        ipvs {
          backend_labels = ["proto"]
        }
        netclass {
          ignored_devices = "eth"
          ignore_invalid_speed_device = true
        }
        netstat {
          fields = "TW|MaxConn"
        }
        powersupply {
          ignored_supplies = "BAT"
        }
        sysctl {
          include = ["vm.swappiness", "net.ipv4.tcp_rmem", "fs.file-nr:used,free,max"]
          include_info = ["kernel.ostype"]
        }
        tapestats {
          ignored_devices = "st0"
        }
        vmstat {
          fields = "^nr"
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.unix.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: newer-node-exporter
    files:
      proc/stat: "btime 1\n"
      sys/empty: ''
      proc/diskstats: |2
           8 0 sda 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17
           8 1 sda1 1 2 3 4 5 6 7 8 9 10 11
         253 0 dm-0 1 2 3 4 5 6 7 8 9 10 11
         259 0 nvme0n1 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15
           7 0 loop0 1 2 3 4 5 6 7 8 9 10 11
      proc/net/rpc/nfsd: |
        rc 1 2 3
        fh 4 0 0 0 0
        io 5 6
        th 8 0 0.000
        ra 32 0 0 0 0 0 0 0 0 0 0 9
        net 1 2 3 4
        rpc 5 6 7 8 9
        proc3 22 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21
      sys/devices/system/cpu/vulnerabilities/meltdown: "Not affected\n"
      sys/devices/system/cpu/vulnerabilities/spectre_v1: "Mitigation: barriers\n"
      sys/devices/system/cpu/vulnerabilities/mds: "Vulnerable: no microcode\n"
      udev/b8:0: |
        E:ID_MODEL=Disk
        E:ID_SERIAL_SHORT=S2
        E:ID_PATH=pci-1
        E:ID_FS_TYPE=ext4
        E:ID_FS_UUID=u
        E:ID_ATA=1
        E:ID_ATA_WRITE_CACHE=1
        E:ID_ATA_ROTATION_RATE_RPM=7200
      udev/b253:0: |
        E:DM_NAME=vg-root
        E:DM_VG_NAME=vg
        E:DM_LV_NAME=root
        E:DM_UUID=x
      proc/pressure/irq: "full avg10=0.00 avg60=0.00 avg300=0.00 total=9\n"
      proc/pressure/cpu: |
        some avg10=0.00 avg60=0.00 avg300=0.00 total=1500000
        full avg10=0.00 avg60=0.00 avg300=0.00 total=0
      proc/pressure/io: |
        some avg10=0.00 avg60=0.00 avg300=0.00 total=25
        full avg10=0.00 avg60=0.00 avg300=0.00 total=13
      proc/pressure/memory: |
        some avg10=0.00 avg60=0.00 avg300=0.00 total=7
        full avg10=0.00 avg60=0.00 avg300=0.00 total=3
      proc/spl/kstat/zfs/arcstats: |
        6 1 0x01 91 4368 1 2
        name type data
        memory_available_bytes 3 -5
      root/etc/os-release: |
        ID=tea
        SUPPORT_END=2023-01-02
      sys/class/hwmon/hwmon0/name: "gpu\n"
      sys/class/hwmon/hwmon0/freq1_input: "300000000\n"
      sys/class/hwmon/hwmon0/freq1_label: "sclk\n"
    config: |
      prometheus.exporter.unix "e" {
        procfs_path = "${DIR}/proc"
        sysfs_path = "${DIR}/sys"
        rootfs_path = "${DIR}/root"
        udev_data_path = "${DIR}/udev"
        set_collectors = ["cpu_vulnerabilities", "diskstats", "hwmon", "nfsd", "os", "pressure", "zfs"]
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.unix.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: included-partition
    files:
      proc/stat: "btime 1\n"
      sys/empty: ''
      proc/diskstats: "   8 1 sda1 1 2 3 4 5 6 7 8 9 10 11\n"
    config: |
      prometheus.exporter.unix "e" {
        procfs_path = "${DIR}/proc"
        sysfs_path = "${DIR}/sys"
        rootfs_path = "${DIR}/root"
        udev_data_path = "${DIR}/udev"
        set_collectors = ["diskstats"]
        disk {
          device_include = "sda1"
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.unix.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: missing-files
    files:
      proc/stat: "btime 1\n"
      sys/empty: ''
    config: |
      prometheus.exporter.unix "e" {
        procfs_path = "${DIR}/proc"
        sysfs_path = "${DIR}/sys"
        rootfs_path = "${DIR}/root"
        udev_data_path = "${DIR}/udev"
        set_collectors = ["bcache", "bonding", "btrfs", "conntrack", "cpufreq", "diskstats", "dmi", "edac", "entropy", "fibrechannel", "filefd", "hwmon", "infiniband", "ipvs", "loadavg", "mdadm", "meminfo", "netclass", "netstat", "nfs", "nfsd", "nvme", "os", "powersupplyclass", "pressure", "rapl", "schedstat", "sockstat", "softnet", "tapestats", "thermal_zone", "udp_queues", "vmstat", "xfs", "zfs"]
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.unix.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: textfile
    files:
      proc/stat: "btime 1\n"
      sys/empty: ''
      job1/a.prom: |
        # HELP a First.
        # TYPE a counter
        a{x="1"} 1
        a{y="2"} 2
        # TYPE h histogram
        h_bucket{le="1"} 1
        h_bucket{le="+Inf"} 2
        h_sum 3
        h_count 2
      job2/b.prom: "b 1\n"
      job2/broken.prom: |
        c 1
        d{ 2
      job2/timestamp.prom: "e 1 1700000000000\n"
      job2/other.txt: "f 1\n"
      job2/empty.prom: ''
    config: |
      prometheus.exporter.unix "e" {
        procfs_path = "${DIR}/proc"
        sysfs_path = "${DIR}/sys"
        rootfs_path = "${DIR}/root"
        udev_data_path = "${DIR}/udev"
        set_collectors = ["textfile"]
        textfile {
          directory = "${DIR}/job*"
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.unix.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
differences:
  - summary: The Unix exporter matches node_exporter 1.10, and Alloy embeds a fork of 1.6. It adds a few series, the `cpu_vulnerabilities` collector and the `rotational` label of `node_disk_info`, and it
      accepts negative ZFS statistics.
    reason: Dashboards for current node_exporter releases work, and no series of Alloy is missing.
    cases: [newer-node-exporter]
  - summary: '`device_include` in the `disk` block can select partitions and loop devices. Alloy still applies the default exclusions.'
    reason: The argument selects the devices that it names.
    cases: [included-partition]
