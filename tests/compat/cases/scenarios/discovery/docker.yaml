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
  - name: containers
    vary: [discovery.docker]
    vary_except: [_file, follow_redirects, http2, bearer_token]
    config: |-
      discovery.docker "default" {
        host = "http://${SERVER}"
      }
      expose "default" { targets = discovery.docker.default.targets }
      discovery.docker "all_networks" {
        host = "http://${SERVER}"
        match_first_network = false
        port = 9100
        host_networking_host = "node:1"
      }
      expose "all_networks" { targets = discovery.docker.all_networks.targets }
      ${EXPOSE}
    serve:
      - path: /_ping
        headers: {API-Version: '1.44'}
        body: OK
      - path: /v1.44/containers/json
        headers: {Content-Type: application/json}
        body:
          json:
            - Id: web
              Names: [/web, /alias]
              HostConfig: {NetworkMode: front}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: 172.18.0.2}
                  back: {NetworkID: n2, IPAddress: 172.19.0.2}
              Ports:
                - {PrivatePort: 80, PublicPort: 8080, IP: 0.0.0.0, Type: tcp}
                - {PrivatePort: 80, PublicPort: 8080, IP: '::', Type: tcp}
                - {PrivatePort: 443, Type: tcp}
                - {PrivatePort: 53, Type: udp}
              Labels: {com.example/x-y: '1', é: '2'}
            - Id: udp
              Names: [/udp, /alias]
              HostConfig: {NetworkMode: bridge}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: 172.18.0.3}
              Ports:
                - {PrivatePort: 53, Type: udp}
            - Id: host
              Names: [/host, /alias]
              HostConfig: {NetworkMode: host}
              NetworkSettings:
                Networks:
                  host: {NetworkID: h, IPAddress: ''}
              Ports: null
            - Id: sidecar
              Names: [/sidecar, /alias]
              HostConfig: {NetworkMode: 'container:web'}
              NetworkSettings:
                Networks: {}
              Ports: null
            - Id: orphan
              Names: [/orphan, /alias]
              HostConfig: {NetworkMode: 'container:gone'}
              NetworkSettings:
                Networks: {}
              Ports: null
            - Id: none
              Names: [/none, /alias]
              HostConfig: {NetworkMode: none}
              NetworkSettings:
                Networks:
                  none: {NetworkID: x, IPAddress: ''}
              Ports: null
            - Id: six
              Names: [/six, /alias]
              HostConfig: {NetworkMode: front}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: '', GlobalIPv6Address: 'fd00::2'}
              Ports: null
            - Id: unnamed
              Names: []
              HostConfig: {NetworkMode: bridge}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: 172.18.0.4}
              Ports: null
      - path: /containers/json
        headers: {Content-Type: application/json}
        body:
          json:
            - Id: web
              Names: [/web, /alias]
              HostConfig: {NetworkMode: front}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: 172.18.0.2}
                  back: {NetworkID: n2, IPAddress: 172.19.0.2}
              Ports:
                - {PrivatePort: 80, PublicPort: 8080, IP: 0.0.0.0, Type: tcp}
                - {PrivatePort: 80, PublicPort: 8080, IP: '::', Type: tcp}
                - {PrivatePort: 443, Type: tcp}
                - {PrivatePort: 53, Type: udp}
              Labels: {com.example/x-y: '1', é: '2'}
            - Id: udp
              Names: [/udp, /alias]
              HostConfig: {NetworkMode: bridge}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: 172.18.0.3}
              Ports:
                - {PrivatePort: 53, Type: udp}
            - Id: host
              Names: [/host, /alias]
              HostConfig: {NetworkMode: host}
              NetworkSettings:
                Networks:
                  host: {NetworkID: h, IPAddress: ''}
              Ports: null
            - Id: sidecar
              Names: [/sidecar, /alias]
              HostConfig: {NetworkMode: 'container:web'}
              NetworkSettings:
                Networks: {}
              Ports: null
            - Id: orphan
              Names: [/orphan, /alias]
              HostConfig: {NetworkMode: 'container:gone'}
              NetworkSettings:
                Networks: {}
              Ports: null
            - Id: none
              Names: [/none, /alias]
              HostConfig: {NetworkMode: none}
              NetworkSettings:
                Networks:
                  none: {NetworkID: x, IPAddress: ''}
              Ports: null
            - Id: six
              Names: [/six, /alias]
              HostConfig: {NetworkMode: front}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: '', GlobalIPv6Address: 'fd00::2'}
              Ports: null
            - Id: unnamed
              Names: []
              HostConfig: {NetworkMode: bridge}
              NetworkSettings:
                Networks:
                  front: {NetworkID: n1, IPAddress: 172.18.0.4}
              Ports: null
      - path: /v1.44/networks
        headers: {Content-Type: application/json}
        body:
          json:
            - Id: n1
              Name: front
              Scope: local
              Internal: true
              Ingress: false
              Labels: {a.b: c}
            - {Id: n2, Name: back, Scope: swarm, Ingress: true, Labels: null}
            - {Id: h, Name: host, Scope: local}
      - path: /networks
        headers: {Content-Type: application/json}
        body:
          json:
            - Id: n1
              Name: front
              Scope: local
              Internal: true
              Ingress: false
              Labels: {a.b: c}
            - {Id: n2, Name: back, Scope: swarm, Ingress: true, Labels: null}
            - {Id: h, Name: host, Scope: local}
  - name: swarm
    config: |-
      discovery.dockerswarm "nodes" {
        host = "http://${SERVER}"
        role = "nodes"
        port = 9100
      }
      expose "nodes" { targets = discovery.dockerswarm.nodes.targets }
      discovery.dockerswarm "services" {
        host = "http://${SERVER}"
        role = "services"
        port = 9100
      }
      expose "services" { targets = discovery.dockerswarm.services.targets }
      discovery.dockerswarm "tasks" {
        host = "http://${SERVER}"
        role = "tasks"
        port = 9100
      }
      expose "tasks" { targets = discovery.dockerswarm.tasks.targets }
      ${EXPOSE}
    serve:
      - path: /_ping
        headers: {API-Version: '1.44'}
        body: OK
      - path: /v1.44/nodes
        headers: {Content-Type: application/json}
        body:
          json:
            - ID: m
              Spec:
                Role: manager
                Availability: active
                Labels: {a.b: '1'}
              Description:
                Hostname: m1
                Platform: {Architecture: x86_64, OS: linux}
                Engine: {EngineVersion: '27'}
              Status: {State: ready, Addr: 10.0.0.1}
              ManagerStatus: {Leader: true, Reachability: reachable, Addr: '10.0.0.1:2377'}
            - ID: w
              Spec: {Role: worker, Availability: drain}
              Description: {Hostname: w1}
              Status: {State: down, Addr: 'fd00::3'}
      - path: /nodes
        headers: {Content-Type: application/json}
        body:
          json:
            - ID: m
              Spec:
                Role: manager
                Availability: active
                Labels: {a.b: '1'}
              Description:
                Hostname: m1
                Platform: {Architecture: x86_64, OS: linux}
                Engine: {EngineVersion: '27'}
              Status: {State: ready, Addr: 10.0.0.1}
              ManagerStatus: {Leader: true, Reachability: reachable, Addr: '10.0.0.1:2377'}
            - ID: w
              Spec: {Role: worker, Availability: drain}
              Description: {Hostname: w1}
              Status: {State: down, Addr: 'fd00::3'}
      - path: /v1.44/services
        headers: {Content-Type: application/json}
        body:
          json:
            - ID: s1
              Spec:
                Name: web
                Labels: {x.y: z}
                Mode:
                  Replicated: {Replicas: 2}
                TaskTemplate:
                  ContainerSpec: {Image: 'web:1', Hostname: h}
              Endpoint:
                Ports:
                  - {Name: http, Protocol: tcp, TargetPort: 80, PublishedPort: 8080, PublishMode: ingress}
                  - {Protocol: udp, TargetPort: 53, PublishedPort: 53, PublishMode: host}
                VirtualIPs:
                  - {NetworkID: n1, Addr: 10.1.0.2/24}
                  - {NetworkID: n2, Addr: 10.2.0.2/24}
              UpdateStatus: {State: completed}
            - ID: s2
              Spec:
                Name: agent
                Mode:
                  Global: {}
                TaskTemplate:
                  ContainerSpec: {Image: a}
              Endpoint:
                VirtualIPs:
                  - {NetworkID: unknown, Addr: 10.1.0.3/24}
            - ID: s3
              Spec:
                Name: job
                Mode:
                  ReplicatedJob: {}
                TaskTemplate:
                  ContainerSpec: {Image: j}
              Endpoint:
                VirtualIPs:
                  - {NetworkID: n1, Addr: 10.1.0.4/24}
      - path: /services
        headers: {Content-Type: application/json}
        body:
          json:
            - ID: s1
              Spec:
                Name: web
                Labels: {x.y: z}
                Mode:
                  Replicated: {Replicas: 2}
                TaskTemplate:
                  ContainerSpec: {Image: 'web:1', Hostname: h}
              Endpoint:
                Ports:
                  - {Name: http, Protocol: tcp, TargetPort: 80, PublishedPort: 8080, PublishMode: ingress}
                  - {Protocol: udp, TargetPort: 53, PublishedPort: 53, PublishMode: host}
                VirtualIPs:
                  - {NetworkID: n1, Addr: 10.1.0.2/24}
                  - {NetworkID: n2, Addr: 10.2.0.2/24}
              UpdateStatus: {State: completed}
            - ID: s2
              Spec:
                Name: agent
                Mode:
                  Global: {}
                TaskTemplate:
                  ContainerSpec: {Image: a}
              Endpoint:
                VirtualIPs:
                  - {NetworkID: unknown, Addr: 10.1.0.3/24}
            - ID: s3
              Spec:
                Name: job
                Mode:
                  ReplicatedJob: {}
                TaskTemplate:
                  ContainerSpec: {Image: j}
              Endpoint:
                VirtualIPs:
                  - {NetworkID: n1, Addr: 10.1.0.4/24}
      - path: /v1.44/tasks
        headers: {Content-Type: application/json}
        body:
          json:
            - ID: t1
              ServiceID: s1
              NodeID: m
              Slot: 2
              DesiredState: running
              Labels: {t: '1'}
              Spec:
                ContainerSpec:
                  Labels: {c.d: e}
              Status:
                State: running
                ContainerStatus: {ContainerID: c1}
                PortStatus:
                  Ports:
                    - {Name: http, Protocol: tcp, TargetPort: 80, PublishedPort: 8080, PublishMode: ingress}
                    - {Protocol: udp, TargetPort: 53, PublishedPort: 53, PublishMode: host}
              NetworksAttachments:
                - Network: {ID: n1}
                  Addresses: [10.1.0.5/24]
            - ID: t2
              ServiceID: s2
              NodeID: w
              DesiredState: shutdown
              Spec:
                ContainerSpec: {}
              Status: {State: failed}
              NetworksAttachments:
                - Network: {ID: n2}
                  Addresses: [10.2.0.6/24, 'fd00::6/64']
            - ID: t3
              ServiceID: s1
              DesiredState: running
              Spec: {}
              Status: {State: pending}
      - path: /tasks
        headers: {Content-Type: application/json}
        body:
          json:
            - ID: t1
              ServiceID: s1
              NodeID: m
              Slot: 2
              DesiredState: running
              Labels: {t: '1'}
              Spec:
                ContainerSpec:
                  Labels: {c.d: e}
              Status:
                State: running
                ContainerStatus: {ContainerID: c1}
                PortStatus:
                  Ports:
                    - {Name: http, Protocol: tcp, TargetPort: 80, PublishedPort: 8080, PublishMode: ingress}
                    - {Protocol: udp, TargetPort: 53, PublishedPort: 53, PublishMode: host}
              NetworksAttachments:
                - Network: {ID: n1}
                  Addresses: [10.1.0.5/24]
            - ID: t2
              ServiceID: s2
              NodeID: w
              DesiredState: shutdown
              Spec:
                ContainerSpec: {}
              Status: {State: failed}
              NetworksAttachments:
                - Network: {ID: n2}
                  Addresses: [10.2.0.6/24, 'fd00::6/64']
            - ID: t3
              ServiceID: s1
              DesiredState: running
              Spec: {}
              Status: {State: pending}
      - path: /v1.44/networks
        headers: {Content-Type: application/json}
        body:
          json:
            - Id: n1
              Name: front
              Scope: local
              Internal: true
              Ingress: false
              Labels: {a.b: c}
            - {Id: n2, Name: back, Scope: swarm, Ingress: true, Labels: null}
            - {Id: h, Name: host, Scope: local}
      - path: /networks
        headers: {Content-Type: application/json}
        body:
          json:
            - Id: n1
              Name: front
              Scope: local
              Internal: true
              Ingress: false
              Labels: {a.b: c}
            - {Id: n2, Name: back, Scope: swarm, Ingress: true, Labels: null}
            - {Id: h, Name: host, Scope: local}
differences:
  - summary: "`discovery.docker` uses the IPv6 address of a container that has no IPv4 address. Alloy leaves the host of the target's address empty."
    reason: "A target without a host does not reach the container. Prometheus 3.14 uses the IPv6 address too."
    cases: ['containers.*']
