# Each target becomes an `up` series of a scrape of the mock server, with `__name` labels renamed to `sd_name`.
defaults:
  with:
    EXPOSE: |
      declare "expose" {
        argument "targets" { }
        discovery.relabel "expose" {
          targets = argument.targets.value
          rule {
            action = "labelmap"
            regex = "__(.+)"
            replacement = "sd_$1"
          }
          rule {
            action = "labeldrop"
            regex = "__.+"
          }
          rule {
            target_label = "__address__"
            replacement = "${SERVER}"
          }
        }
        prometheus.scrape "s" {
          targets = discovery.relabel.expose.output
          scrape_interval = "1s"
          scrape_timeout = "950ms"
          metric_name_validation_scheme = "utf8"
          forward_to = [prometheus.relabel.up.receiver]
        }
        prometheus.relabel "up" {
          forward_to = [prometheus.remote_write.w.receiver]
          rule {
            source_labels = ["__name__"]
            regex = "up"
            action = "keep"
          }
        }
        prometheus.remote_write "w" {
          endpoint {
            url = "http://${SINK}/api/v1/write"
            queue_config { batch_send_deadline = "100ms" }
          }
        }
      }
  quiet: 6
cases:
  - name: catalog
    config: |-
      discovery.consul "all" {
        server = "${SERVER}"
      }
      expose "all" { targets = discovery.consul.all.targets }
      discovery.consul "tags" {
        server = "${SERVER}"
        tags = ["b"]
        tag_separator = "|"
      }
      expose "tags" { targets = discovery.consul.tags.targets }
      discovery.consul "named" {
        server = "${SERVER}"
        services = ["db", "missing"]
        datacenter = "dc2"
      }
      expose "named" { targets = discovery.consul.named.targets }
      ${EXPOSE}
    serve:
      - path: /v1/agent/self
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            Config: {Datacenter: dc1, NodeName: agent}
            Member:
              Name: agent
              Addr: 10.0.0.7
              Tags: {dc: dc1}
            Meta: {rack.id: r7}
      - path: /v1/catalog/services
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            web: [a, b]
            db: [a]
      - path: /v1/health/service/web
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            - Node:
                Node: n1
                Address: 10.0.0.1
                Datacenter: dc1
                ID: id1
                Partition: part
                TaggedAddresses: {lan: 10.0.0.1, wan-4: 192.0.2.1}
                Meta: {rack.id: r1}
              Service:
                ID: web1
                Service: web
                Tags: [a, b]
                Address: ''
                Port: 80
                Meta: {version-x: '1'}
                Namespace: ns
                TaggedAddresses:
                  lan: {Address: 10.0.0.9, Port: 81}
              Checks:
                - {CheckID: c, Status: passing}
                - {CheckID: d, Status: warning}
            - Node: {Node: n2, Address: 10.0.0.2, Datacenter: dc1, TaggedAddresses: null, Meta: null}
              Service: {ID: web2, Service: web, Tags: null, Address: 'fd00::1', Port: 0}
              Checks:
                - {CheckID: _node_maintenance, Status: critical}
      - path: /v1/health/service/db
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            - Node: {Node: n3, Address: 10.0.0.3, Datacenter: dc1}
              Service:
                ID: db
                Service: db
                Tags: [a]
                Address: db.example
                Port: 5432
              Checks: []
            - Node: {Node: n4, Address: 10.0.0.4, Datacenter: dc1}
              Service:
                ID: db2
                Service: db
                Tags: []
                Port: 1
              Checks:
                - {CheckID: c, Status: critical}
  - name: request
    config: |-
      discovery.consul "all" {
        server = "${SERVER}"
        services = ["db"]
        token = "t"
        datacenter = "dc2"
        namespace = "ns"
        partition = "p"
        node_meta = {rack = "1"}
        tags = ["a"]
        allow_stale = true
      }
      expose "all" { targets = discovery.consul.all.targets }
      ${EXPOSE}
    serve:
      - path: /v1/catalog/services
        contains: [dc=dc2, ns=ns, partition=p, node-meta=rack%3A1, stale]
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            db: [a]
      - path: /v1/health/service/db
        contains: [dc=dc2, ns=ns, partition=p, node-meta=rack%3A1, stale, tag=a]
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            - Node: {Node: n3, Address: 10.0.0.3, Datacenter: dc1}
              Service:
                ID: db
                Service: db
                Tags: [a]
                Address: db.example
                Port: 5432
              Checks: []
            - Node: {Node: n4, Address: 10.0.0.4, Datacenter: dc1}
              Service:
                ID: db2
                Service: db
                Tags: []
                Port: 1
              Checks:
                - {CheckID: c, Status: critical}
  - name: agent
    config: |-
      discovery.consulagent "all" {
        server = "${SERVER}"
      }
      expose "all" { targets = discovery.consulagent.all.targets }
      discovery.consulagent "tags" {
        server = "${SERVER}"
        tags = ["b"]
        tag_separator = "|"
      }
      expose "tags" { targets = discovery.consulagent.tags.targets }
      discovery.consulagent "named" {
        server = "${SERVER}"
        services = ["db"]
        datacenter = "dc2"
      }
      expose "named" { targets = discovery.consulagent.named.targets }
      ${EXPOSE}
    serve:
      - path: /v1/agent/self
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            Config: {Datacenter: dc1, NodeName: agent}
            Member:
              Name: agent
              Addr: 10.0.0.7
              Tags: {dc: dc1}
            Meta: {rack.id: r7}
      - path: /v1/agent/services
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            web1:
              ID: web1
              Service: web
              Tags: [a, b]
              Address: ''
              Port: 80
              Meta: {version-x: '1'}
              Namespace: ns
              TaggedAddresses:
                lan: {Address: 10.0.0.9, Port: 81}
            web2: {ID: web2, Service: web, Tags: null, Address: 'fd00::1', Port: 0}
            db:
              ID: db
              Service: db
              Tags: [a]
              Address: db.example
              Port: 5432
            db2:
              ID: db2
              Service: db
              Tags: []
              Port: 1
      - path: /v1/agent/checks
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            c: {CheckID: c, ServiceName: db, Status: critical}
            d: {CheckID: d, ServiceName: web, Status: warning}
      - path: /v1/agent/health/service/name/web
        status: 429
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            - AggregatedStatus: passing
              Service:
                ID: web1
                Service: web
                Tags: [a, b]
                Address: ''
                Port: 80
                Meta: {version-x: '1'}
                Namespace: ns
                TaggedAddresses:
                  lan: {Address: 10.0.0.9, Port: 81}
              Checks:
                - {CheckID: c, Status: passing}
                - {CheckID: d, Status: warning}
            - AggregatedStatus: passing
              Service: {ID: web2, Service: web, Tags: null, Address: 'fd00::1', Port: 0}
              Checks:
                - {CheckID: _node_maintenance, Status: critical}
      - path: /v1/agent/health/service/name/db
        status: 503
        headers: {Content-Type: application/json, X-Consul-Index: '1', X-Consul-LastContact: '0', X-Consul-KnownLeader: 'true'}
        body:
          json:
            - AggregatedStatus: passing
              Service:
                ID: db
                Service: db
                Tags: [a]
                Address: db.example
                Port: 5432
              Checks: []
            - AggregatedStatus: passing
              Service:
                ID: db2
                Service: db
                Tags: []
                Port: 1
              Checks:
                - {CheckID: c, Status: critical}
