# Objects that cover every edge case affecting target labels. targets.json contains the targets that Alloy derives from them.
- apiVersion: v1
  kind: Namespace
  metadata: {name: shop, labels: {team: web, "example.com/cost-centre": "7"}, annotations: {note: "a \"quoted\" one"}}
- apiVersion: v1
  kind: Namespace
  metadata: {name: plain}
- apiVersion: v1
  kind: Node
  metadata:
    name: node-1
    labels: {kubernetes.io/hostname: node-1, topology.kubernetes.io/zone: z1, node-role.kubernetes.io/worker: ""}
    annotations: {node.alpha.kubernetes.io/ttl: "0"}
  spec: {providerID: "aws:///z1/i-1"}
  status:
    addresses:
    - {type: Hostname, address: node-1}
    - {type: ExternalIP, address: 203.0.113.1}
    - {type: InternalIP, address: 10.0.0.1}
    - {type: InternalIP, address: "fd00::1"}
    conditions:
    - {type: MemoryPressure, status: "False"}
    - {type: Ready, status: "True"}
    daemonEndpoints: {kubeletEndpoint: {Port: 10250}}
- apiVersion: v1
  kind: Node
  metadata: {name: node-6}
  status:
    addresses: [{type: InternalIP, address: "fd00::6"}]
- apiVersion: v1
  kind: Node
  metadata: {name: lost}
- apiVersion: v1
  kind: Pod
  metadata:
    name: web-1
    namespace: shop
    uid: uid-web-1
    labels: {app.kubernetes.io/name: web, tier: front, empty: "", "Mixed-Case": x}
    annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9090"}
    ownerReferences:
    - {apiVersion: v1, kind: Other, name: not-me, uid: o}
    - {apiVersion: apps/v1, kind: ReplicaSet, name: web-5d4f, uid: r, controller: true}
  spec:
    nodeName: node-1
    containers:
    - name: app
      image: web:1
      ports:
      - {name: http, containerPort: 8080, protocol: TCP}
      - {name: metrics, containerPort: 9090, protocol: TCP}
      - {name: dns, containerPort: 8080, protocol: UDP}
    - {name: helper, image: "helper:2"}
    initContainers:
    - {name: setup, image: "setup:3"}
    - {name: sidecar, image: "sidecar:4", restartPolicy: Always, ports: [{containerPort: 15020, protocol: TCP}]}
  status:
    phase: Running
    podIP: 10.1.0.1
    hostIP: 10.0.0.1
    conditions: [{type: Initialized, status: "True"}, {type: Ready, status: "True"}]
    containerStatuses: [{name: helper, containerID: "containerd://h"}, {name: app, containerID: "containerd://a"}]
    initContainerStatuses: [{name: sidecar, containerID: "containerd://s"}]
- apiVersion: v1
  kind: Pod
  metadata: {name: web-6, namespace: shop, uid: uid-web-6, labels: {app.kubernetes.io/name: web}}
  spec:
    nodeName: node-6
    containers:
    - {name: app, image: "web:1", ports: [{name: http, containerPort: 8080, protocol: TCP}]}
    - {name: bare, image: "bare:1"}
  status:
    phase: Pending
    podIP: "fd00::61"
    hostIP: "fd00::6"
    conditions: [{type: Ready, status: "False"}]
- apiVersion: v1
  kind: Pod
  metadata: {name: waits, namespace: shop, uid: uid-waits}
  spec: {containers: [{name: app, image: "web:1", ports: [{containerPort: 1}]}]}
  status: {phase: Pending}
- apiVersion: v1
  kind: Pod
  metadata: {name: done, namespace: plain, uid: uid-done}
  spec: {nodeName: gone, containers: [{name: job, image: "job:1"}]}
  status: {phase: Succeeded, podIP: 10.1.0.9}
- apiVersion: v1
  kind: Service
  metadata: {name: web, namespace: shop, labels: {app: web, release: ""}, annotations: {owner: me}}
  spec:
    type: ClusterIP
    clusterIP: 10.2.0.1
    ports: [{name: http, port: 80, targetPort: 8080, protocol: TCP}, {name: admin, port: 81, targetPort: 7777, protocol: TCP}]
- apiVersion: v1
  kind: Service
  metadata: {name: outside, namespace: shop}
  spec: {type: ExternalName, externalName: example.com, ports: [{port: 443, protocol: TCP}]}
- apiVersion: v1
  kind: Service
  metadata: {name: portless, namespace: shop}
  spec: {type: ExternalName, externalName: example.org}
- apiVersion: v1
  kind: Service
  metadata: {name: balanced, namespace: plain}
  spec: {type: LoadBalancer, clusterIP: 10.2.0.2, loadBalancerIP: 198.51.100.7, ports: [{name: dns, port: 53, protocol: UDP}]}
- apiVersion: v1
  kind: Endpoints
  metadata: {name: web, namespace: shop, labels: {managed: "yes"}, annotations: {trigger: "2026"}}
  subsets:
  - addresses:
    - {ip: 10.1.0.1, nodeName: node-1, targetRef: {kind: Pod, namespace: shop, name: web-1}}
    - {ip: 10.9.9.9, hostname: manual}
    notReadyAddresses:
    - {ip: "fd00::61", nodeName: node-6, targetRef: {kind: Pod, namespace: shop, name: web-6}}
    ports: [{name: http, port: 8080, protocol: TCP}, {name: admin, port: 7777, protocol: TCP}]
- apiVersion: v1
  kind: Endpoints
  metadata: {name: kubelet, namespace: plain}
  subsets:
  - addresses: [{ip: 10.0.0.1, targetRef: {kind: Node, name: node-1, uid: n}}]
    ports: [{name: https-metrics, port: 10250, protocol: TCP}]
  - addresses: [{ip: 10.0.0.1, targetRef: {kind: Pod, namespace: shop, name: unknown}}]
    ports: null
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: web-abc, namespace: shop, labels: {kubernetes.io/service-name: web}}
  addressType: IPv4
  endpoints:
  - addresses: [10.1.0.1]
    conditions: {ready: true, serving: true, terminating: false}
    nodeName: node-1
    zone: z1
    targetRef: {kind: Pod, namespace: shop, name: web-1}
  - addresses: [10.9.9.8, 10.9.9.9]
    conditions: {}
    hostname: manual
    deprecatedTopology: {kubernetes.io/hostname: h, "a/b": c}
  - addresses: [10.0.0.1]
    conditions: {ready: null}
    targetRef: {kind: Node, name: node-1}
    nodeName: node-6
  ports:
  - {name: http, port: 8080, protocol: TCP, appProtocol: http}
  - {name: "", port: 15020, protocol: TCP}
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: all-ports, namespace: plain}
  addressType: FQDN
  endpoints: [{addresses: [x.example.com]}]
  ports: [{name: any, port: null}]
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: shop, namespace: shop, labels: {app: web}, annotations: {kubernetes.io/ingress.class: old}}
  spec:
    ingressClassName: nginx
    tls: [{hosts: ["*.a.example.com", b.example.com]}, {secretName: no-hosts}]
    rules:
    - {host: x.a.example.com, http: {paths: [{path: /one, pathType: Prefix}, {pathType: Prefix}]}}
    - {host: x.y.a.example.com, http: {paths: [{path: /}]}}
    - {host: b.example.com}
    - {http: {paths: [{path: /all}]}}
    - {host: none.example.com, http: {paths: []}}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: default, namespace: plain}
  spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
- apiVersion: v1
  kind: Service
  metadata: {name: dual, namespace: plain}
  spec:
    type: LoadBalancer
    clusterIP: 10.2.0.3
    ipFamilyPolicy: PreferDualStack
    ipFamilies: [IPv4, IPv6]
    ports: [{port: 80, protocol: TCP}]
  status: {loadBalancer: {ingress: [{ip: 198.51.100.8}, {hostname: lb.example.com}, {ip: "2001:db8::8"}]}}
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: dual-4, namespace: plain, labels: {kubernetes.io/service-name: dual}}
  addressType: IPv4
  endpoints: [{addresses: [10.1.0.9], targetRef: {kind: Pod, namespace: plain, name: done}}]
  ports: [{port: 80, protocol: TCP}]
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: dual-6, namespace: plain, labels: {kubernetes.io/service-name: dual}}
  addressType: IPv6
  endpoints: [{addresses: ["fd00::9"], targetRef: {kind: Pod, namespace: plain, name: done}}]
  ports: [{port: 80, protocol: TCP}]
