# The ports are those of servers/services.py.
defaults:
  server: services
  quiet: 3
  # These series describe the build, the timing and the transport of a scrape.
  ignore:
    - {name: '.*_build_info|scrape_.*|snmp_scrape_(.*_seconds|packets_.*|pdus_returned)'}
    # The exporter's own counters are read while the walk is in progress.
    - {name: 'snmp_(packet_duration_seconds_.*|packets_total|request_in_flight)', field: value}
  config: |
    prometheus.exporter.${EXPORTER} "e" {
    ${ARGUMENTS}
    }
    prometheus.scrape "s" {
      targets         = prometheus.exporter.${EXPORTER}.e.targets
      scrape_interval = "1s"
      scrape_timeout  = "1s"
      forward_to      = [prometheus.remote_write.out.receiver]
    }
cases:
  - name: memcached
    with:
      EXPORTER: memcached
      ARGUMENTS: address = "${HOST}:21002"
  - name: squid
    with:
      EXPORTER: squid
      ARGUMENTS: address = "${HOST}:21003"
  - name: dnsmasq
    with:
      EXPORTER: dnsmasq
      ARGUMENTS: |
        address       = "${HOST}:21004"
        leases_file   = "${DIR}/leases"
        expose_leases = true
    files:
      leases: |
        1700000000 02:00:5e:00:00:01 192.0.2.10 printer 01:02:00:5e:00:00:01
        0 02:00:5e:00:00:02 192.0.2.11 * *
  - name: snmp
    with:
      EXPORTER: snmp
      ARGUMENTS: |
        config_file = "${DIR}/snmp.yml"
        target "switch" {
          address = "${HOST}:21005"
          module  = "device"
          auth    = "v2"
          labels  = {site = "a"}
        }
    files:
      snmp.yml: |
        auths:
          v2: {version: 2, community: public}
        modules:
          device:
            get: [1.3.6.1.2.1.1.1.0, 1.3.6.1.2.1.1.3.0, 1.3.6.1.2.1.1.5.0]
            walk: [1.3.6.1.2.1.2, 1.3.6.1.2.1.4.20]
            metrics:
              - {name: sysDescr, oid: 1.3.6.1.2.1.1.1, type: DisplayString}
              - {name: sysUpTime, oid: 1.3.6.1.2.1.1.3, type: gauge, scale: 0.01}
              - {name: sysName, oid: 1.3.6.1.2.1.1.5, type: DisplayString}
              - name: ifPhysAddress
                oid: 1.3.6.1.2.1.2.2.1.6
                type: PhysAddress48
                indexes: [{labelname: ifIndex, type: gauge}]
              - name: ifOperStatus
                oid: 1.3.6.1.2.1.2.2.1.8
                type: EnumAsStateSet
                indexes: [{labelname: ifIndex, type: gauge}]
                enum_values: {1: up, 2: down, 3: testing}
              - name: ifInOctets
                oid: 1.3.6.1.2.1.2.2.1.10
                type: counter
                indexes: [{labelname: ifIndex, type: gauge}]
                lookups: [{labels: [ifIndex], labelname: ifDescr, oid: 1.3.6.1.2.1.2.2.1.2, type: DisplayString}]
              - name: ipAdEntNetMask
                oid: 1.3.6.1.2.1.4.20.1.3
                type: InetAddressIPv4
                indexes: [{labelname: ipAdEntAddr, type: InetAddressIPv4}]
