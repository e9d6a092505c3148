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
  - name: eureka
    config: |-
      discovery.eureka "e" {
        server = "http://${SERVER}/eureka"
      }
      expose "e" { targets = discovery.eureka.e.targets }
      ${EXPOSE}
    serve:
      - path: /eureka/apps
        headers: {Content-Type: application/xml}
        body: |
          <?xml version="1.0"?>
          <applications><versions__delta>1</versions__delta>
          <application><name>WEB</name>
          <instance><instanceId>w:1</instanceId><hostName>web1</hostName><app>WEB</app><ipAddr>10.0.0.1</ipAddr><status>UP</status>
          <port enabled="true">8080</port><securePort enabled="false">443</securePort><countryId>1</countryId>
          <dataCenterInfo class="x"><name>Amazon</name><metadata><availability-zone>a</availability-zone></metadata></dataCenterInfo>
          <metadata><management.port>81</management.port><empty/></metadata>
          <homePageUrl>http://web1/?a=1&amp;b=2</homePageUrl><statusPageUrl>s</statusPageUrl><healthCheckUrl>h</healthCheckUrl>
          <vipAddress>v</vipAddress><secureVipAddress>sv</secureVipAddress></instance>
          <instance><instanceId>w:2</instanceId><hostName>fd00::1</hostName><status> DOWN </status><metadata class="java.util.Collections$EmptyMap"/></instance>
          </application><application><name>EMPTY</name></application></applications>
        record: []
  - name: eureka-escaped-metadata
    config: |-
      discovery.eureka "e" {
        server = "http://${SERVER}"
      }
      expose "e" { targets = discovery.eureka.e.targets }
      ${EXPOSE}
    serve:
      - {path: /apps, body: '<applications><application><name>A</name><instance><hostName>h</hostName><countryId>1</countryId><metadata><text>a
          &amp; b</text><data><![CDATA[<x>]]></data></metadata></instance></application></applications>'}
  - name: marathon
    config: |-
      discovery.marathon "m" {
        servers = ["http://${SERVER}"]
        auth_token = "t"
      }
      expose "m" { targets = discovery.marathon.m.targets }
      ${EXPOSE}
    serve:
      - path: /v2/apps/
        record: [Authorization]
        headers: {Content-Type: application/json}
        body:
          json:
            apps:
              - id: /definitions
                labels: {a.b: '1'}
                container:
                  docker: {image: img}
                portDefinitions:
                  - port: 0
                    labels: {p.q: '1'}
                  - {port: 9}
                tasks:
                  - id: a
                    host: host-a
                    ports: [31000, 31001]
                  - id: b
                    host: host-b
                    ports: []
              - id: /required
                requirePorts: true
                portDefinitions:
                  - {port: 81}
                tasks:
                  - id: c
                    host: host-c
                    ports: [31002]
              - id: /mappings
                container:
                  docker: {image: i2}
                  portMappings:
                    - containerPort: 80
                      hostPort: 0
                      labels: {m: '1'}
                    - {containerPort: 81, hostPort: 5}
                networks:
                  - {mode: container/bridge}
                tasks:
                  - id: d
                    host: host-d
                    ports: [31003, 5]
              - id: /overlay
                container:
                  portMappings:
                    - {containerPort: 80}
                networks:
                  - {mode: container}
                tasks:
                  - id: e
                    host: host-e
                    ipAddresses:
                      - {ipAddress: 10.0.0.5}
                  - {id: f, host: host-f}
              - id: /legacy
                container:
                  docker:
                    image: i3
                    portMappings:
                      - containerPort: 80
                        hostPort: 7
                        labels: {l: '1'}
                tasks:
                  - id: g
                    host: host-g
                    ports: [7]
              - id: /bare
                tasks:
                  - id: h
                    host: host-h
                    ports: [1, 2]
  - name: nomad
    config: |-
      discovery.nomad "n" {
        server = "http://${SERVER}"
        tag_separator = "|"
      }
      expose "n" { targets = discovery.nomad.n.targets }
      ${EXPOSE}
    serve:
      - path: /v1/services
        contains: [namespace=default, region=global, stale]
        headers: {Content-Type: application/json, X-Nomad-Index: '1', X-Nomad-LastContact: '0', X-Nomad-KnownLeader: 'true'}
        body:
          json:
            - Namespace: default
              Services:
                - ServiceName: web
                  Tags: [a]
      - path: /v1/service/web
        headers: {Content-Type: application/json, X-Nomad-Index: '1', X-Nomad-LastContact: '0', X-Nomad-KnownLeader: 'true'}
        body:
          json:
            - ID: '1'
              ServiceName: web
              Namespace: default
              NodeID: "n"
              Datacenter: dc
              JobID: j
              AllocID: a
              Tags: [a, b]
              Address: 10.0.0.1
              Port: 80
            - {ID: '2', ServiceName: web, Namespace: default, Tags: null, Address: 'fd00::1', Port: 0}
  - name: puppetdb
    config: |-
      discovery.puppetdb "default" {
        url = "http://${SERVER}"
        query = "resources { type = \"Class\" }"
      }
      expose "default" { targets = discovery.puppetdb.default.targets }
      discovery.puppetdb "parameters" {
        url = "http://${SERVER}"
        query = "resources { type = \"Class\" }"
        include_parameters = true
        port = 9100
      }
      expose "parameters" { targets = discovery.puppetdb.parameters.targets }
      ${EXPOSE}
    serve:
      - path: /pdb/query/v4
        record: [Content-Type, body]
        headers: {Content-Type: application/json}
        body:
          json:
            - certname: a.example
              resource: hash
              type: Class
              title: Web
              exported: true
              tags:
                - x
                - "y"
              file: /m.pp
              line: 3
              environment: prod
              parameters:
                text: t
                a-b: true
                int: 3
                float: 1.5
                big: 1.0e+21
                list: [a, b]
                numbers: [1, 2.5, true]
                mixed:
                  - a
                  - {x: 1}
                empty: []
                none: null
                map:
                  k.1: v
                  deep: {x: 1}
            - certname: b
              tags: []
              file: null
              parameters: null
differences:
  - summary: '`discovery.eureka` decodes XML entities and CDATA sections in metadata. Alloy copies the markup into the label.'
    reason: The label contains the value that the application registered.
    cases: [eureka-escaped-metadata]
