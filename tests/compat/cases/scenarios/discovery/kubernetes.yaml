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
  serve:
    - path: /api/v1/pods
      contains: [watch=]
      status: 500
    - path: /api/v1/pods
      headers: {Content-Type: application/json}
      body:
        json:
          kind: PodList
          apiVersion: v1
          metadata: {resourceVersion: '1'}
          items:
            - metadata:
                name: web
                namespace: shop
                uid: uid-web
                resourceVersion: '1'
                labels: {app.kubernetes.io/name: web, empty: ''}
                annotations: {prometheus.io/scrape: 'true'}
                ownerReferences:
                  - {apiVersion: v1, kind: Other, name: o, uid: '1'}
                  - {apiVersion: apps/v1, kind: ReplicaSet, name: rs, uid: '2', controller: true}
              spec:
                nodeName: n1
                containers:
                  - name: app
                    image: app:1
                    ports:
                      - {name: http, containerPort: 80, protocol: TCP}
                      - {containerPort: 53, protocol: UDP}
                  - {name: side, image: 'side:1'}
                initContainers:
                  - name: init
                    image: init:1
                    ports:
                      - {containerPort: 9, protocol: TCP}
              status:
                phase: Running
                podIP: 10.1.0.1
                hostIP: 10.0.0.1
                conditions:
                  - {type: Ready, status: 'True'}
                containerStatuses:
                  - {name: app, containerID: 'containerd://a', image: '', imageID: '', ready: true, restartCount: 0}
                initContainerStatuses:
                  - {name: init, containerID: 'containerd://i', image: '', imageID: '', ready: true, restartCount: 0}
            - metadata: {name: pending, namespace: shop, uid: uid-pending, resourceVersion: '1'}
              spec:
                containers:
                  - {name: c}
              status: {phase: Pending}
            - metadata: {name: six, namespace: other, uid: uid-six, resourceVersion: '1'}
              spec:
                nodeName: n2
                containers:
                  - name: c
                    ports:
                      - {containerPort: 1, protocol: TCP}
                  - {name: d}
              status: {phase: Succeeded, podIP: 'fd00::1'}
    - path: /api/v1/nodes
      contains: [watch=]
      status: 500
    - path: /api/v1/nodes
      headers: {Content-Type: application/json}
      body:
        json:
          kind: NodeList
          apiVersion: v1
          metadata: {resourceVersion: '1'}
          items:
            - metadata:
                name: n1
                uid: uid-n1
                resourceVersion: '1'
                labels: {app.kubernetes.io/name: web, empty: ''}
                annotations: {prometheus.io/scrape: 'true'}
              spec: {providerID: 'p://1'}
              status:
                addresses:
                  - {type: Hostname, address: n1}
                  - {type: ExternalIP, address: 192.0.2.1}
                  - {type: InternalIP, address: 10.0.0.1}
                  - {type: InternalIP, address: 'fd00::9'}
                conditions:
                  - {type: Ready, status: 'True'}
                  - {type: DiskPressure, status: 'False'}
                daemonEndpoints:
                  kubeletEndpoint: {Port: 10250}
            - metadata: {name: n2, uid: uid-n2, resourceVersion: '1'}
              spec: {}
              status:
                addresses:
                  - {type: ExternalDNS, address: n2.example}
            - metadata: {name: n3, uid: uid-n3, resourceVersion: '1'}
              spec: {}
              status: {}
    - path: /api/v1/services
      contains: [watch=]
      status: 500
    - path: /api/v1/services
      headers: {Content-Type: application/json}
      body:
        json:
          kind: ServiceList
          apiVersion: v1
          metadata: {resourceVersion: '1'}
          items:
            - metadata:
                name: web
                namespace: shop
                uid: uid-web
                resourceVersion: '1'
                labels: {app.kubernetes.io/name: web, empty: ''}
                annotations: {prometheus.io/scrape: 'true'}
              spec:
                type: LoadBalancer
                clusterIP: 10.2.0.1
                loadBalancerIP: 192.0.2.2
                ports:
                  - {name: http, port: 80, protocol: TCP}
                  - {port: 53, protocol: UDP}
            - metadata: {name: external, namespace: shop, uid: uid-external, resourceVersion: '1'}
              spec:
                type: ExternalName
                externalName: x.example
                ports:
                  - {port: 1, protocol: TCP}
            - metadata: {name: portless, namespace: shop, uid: uid-portless, resourceVersion: '1'}
              spec: {type: ClusterIP, clusterIP: None}
    - path: /api/v1/endpoints
      contains: [watch=]
      status: 500
    - path: /api/v1/endpoints
      headers: {Content-Type: application/json}
      body:
        json:
          kind: EndpointsList
          apiVersion: v1
          metadata: {resourceVersion: '1'}
          items:
            - metadata:
                name: web
                namespace: shop
                uid: uid-web
                resourceVersion: '1'
                labels: {app.kubernetes.io/name: web, empty: ''}
                annotations: {prometheus.io/scrape: 'true'}
              subsets:
                - addresses:
                    - ip: 10.1.0.1
                      hostname: h
                      nodeName: n1
                      targetRef: {kind: Pod, name: web, namespace: shop}
                    - ip: 10.0.0.1
                      targetRef: {kind: Node, name: n1}
                  notReadyAddresses:
                    - ip: fd00::5
                      targetRef: {kind: Pod, name: gone, namespace: shop}
                  ports:
                    - {name: http, port: 80, protocol: TCP}
            - metadata: {name: alone, namespace: shop, uid: uid-alone, resourceVersion: '1'}
              subsets:
                - addresses:
                    - {ip: 10.9.0.1}
                  ports:
                    - {port: 1, protocol: TCP}
    - path: /apis/discovery.k8s.io/v1/endpointslices
      contains: [watch=]
      status: 500
    - path: /apis/discovery.k8s.io/v1/endpointslices
      headers: {Content-Type: application/json}
      body:
        json:
          kind: EndpointSliceList
          apiVersion: discovery.k8s.io/v1
          metadata: {resourceVersion: '1'}
          items:
            - metadata:
                name: web-1
                namespace: shop
                uid: uid-web-1
                resourceVersion: '1'
                labels: {kubernetes.io/service-name: web}
                annotations: {a: b}
              addressType: IPv4
              ports:
                - {name: http, port: 80, protocol: TCP, appProtocol: h2}
              endpoints:
                - addresses: [10.1.0.1, 10.1.0.9]
                  conditions: {ready: true, serving: true, terminating: false}
                  hostname: h
                  nodeName: n1
                  zone: z
                  deprecatedTopology: {a/b: c}
                  targetRef: {kind: Pod, name: web, namespace: shop}
                - addresses: [10.1.0.2]
                  conditions: {}
            - metadata: {name: bare, namespace: shop, uid: uid-bare, resourceVersion: '1'}
              addressType: FQDN
              ports:
                - {}
              endpoints:
                - addresses: [x.example]
    - path: /apis/networking.k8s.io/v1/ingresses
      contains: [watch=]
      status: 500
    - path: /apis/networking.k8s.io/v1/ingresses
      headers: {Content-Type: application/json}
      body:
        json:
          kind: IngressList
          apiVersion: networking.k8s.io/v1
          metadata: {resourceVersion: '1'}
          items:
            - metadata:
                name: web
                namespace: shop
                uid: uid-web
                resourceVersion: '1'
                labels: {app.kubernetes.io/name: web, empty: ''}
                annotations: {prometheus.io/scrape: 'true'}
              spec:
                ingressClassName: nginx
                tls:
                  - hosts: ['*.example.com', secure.test]
                rules:
                  - host: a.example.com
                    http:
                      paths:
                        - pathType: Prefix
                          backend: {}
                          path: /a
                        - pathType: Prefix
                          backend: {}
                  - {host: a.b.example.com}
                  - {host: secure.test}
                  - http:
                      paths:
                        - pathType: Prefix
                          backend: {}
                          path: /x
    - path: /api/v1/namespaces
      contains: [watch=]
      status: 500
    - path: /api/v1/namespaces
      headers: {Content-Type: application/json}
      body:
        json:
          kind: NamespaceList
          apiVersion: v1
          metadata: {resourceVersion: '1'}
          items:
            - metadata:
                name: shop
                uid: uid-shop
                resourceVersion: '1'
                labels: {app.kubernetes.io/name: web, empty: ''}
                annotations: {prometheus.io/scrape: 'true'}
cases:
  - name: roles
    config: |-
      discovery.kubernetes "pod" {
        api_server = "http://${SERVER}"
        role = "pod"
      }
      expose "pod" { targets = discovery.kubernetes.pod.targets }
      discovery.kubernetes "node" {
        api_server = "http://${SERVER}"
        role = "node"
      }
      expose "node" { targets = discovery.kubernetes.node.targets }
      discovery.kubernetes "service" {
        api_server = "http://${SERVER}"
        role = "service"
      }
      expose "service" { targets = discovery.kubernetes.service.targets }
      discovery.kubernetes "endpoints" {
        api_server = "http://${SERVER}"
        role = "endpoints"
      }
      expose "endpoints" { targets = discovery.kubernetes.endpoints.targets }
      discovery.kubernetes "endpointslice" {
        api_server = "http://${SERVER}"
        role = "endpointslice"
      }
      expose "endpointslice" { targets = discovery.kubernetes.endpointslice.targets }
      discovery.kubernetes "ingress" {
        api_server = "http://${SERVER}"
        role = "ingress"
      }
      expose "ingress" { targets = discovery.kubernetes.ingress.targets }
      ${EXPOSE}
  - name: attach-metadata
    vary: [discovery.kubernetes]
    vary_except: ['> role', _file, follow_redirects, http2, bearer_token]
    config: |-
      discovery.kubernetes "pod" {
        api_server = "http://${SERVER}"
        role = "pod"
        attach_metadata {
          node = true
          namespace = true
        }
      }
      expose "pod" { targets = discovery.kubernetes.pod.targets }
      discovery.kubernetes "endpoints" {
        api_server = "http://${SERVER}"
        role = "endpoints"
        attach_metadata {
          node = true
          namespace = true
        }
      }
      expose "endpoints" { targets = discovery.kubernetes.endpoints.targets }
      discovery.kubernetes "endpointslice" {
        api_server = "http://${SERVER}"
        role = "endpointslice"
        attach_metadata {
          node = true
          namespace = true
        }
      }
      expose "endpointslice" { targets = discovery.kubernetes.endpointslice.targets }
      discovery.kubernetes "service" {
        api_server = "http://${SERVER}"
        role = "service"
        attach_metadata { namespace = true }
      }
      expose "service" { targets = discovery.kubernetes.service.targets }
      discovery.kubernetes "ingress" {
        api_server = "http://${SERVER}"
        role = "ingress"
        attach_metadata { namespace = true }
      }
      expose "ingress" { targets = discovery.kubernetes.ingress.targets }
      ${EXPOSE}
  - name: kubelet
    config: |-
      discovery.kubelet "all" {
        url = "http://${SERVER}"
      }
      expose "all" { targets = discovery.kubelet.all.targets }
      discovery.kubelet "shop" {
        url = "http://${SERVER}"
        namespaces = ["shop"]
        bearer_token = "t"
      }
      expose "shop" { targets = discovery.kubelet.shop.targets }
      ${EXPOSE}
    serve:
      - path: /pods
        record: [Authorization]
        headers: {Content-Type: application/json}
        body:
          json:
            kind: PodList
            apiVersion: v1
            items:
              - metadata:
                  name: web
                  namespace: shop
                  uid: uid-web
                  resourceVersion: '1'
                  labels: {app.kubernetes.io/name: web, empty: ''}
                  annotations: {prometheus.io/scrape: 'true'}
                  ownerReferences:
                    - {apiVersion: v1, kind: Other, name: o, uid: '1'}
                    - {apiVersion: apps/v1, kind: ReplicaSet, name: rs, uid: '2', controller: true}
                spec:
                  nodeName: n1
                  containers:
                    - name: app
                      image: app:1
                      ports:
                        - {name: http, containerPort: 80, protocol: TCP}
                        - {containerPort: 53, protocol: UDP}
                    - {name: side, image: 'side:1'}
                  initContainers:
                    - name: init
                      image: init:1
                      ports:
                        - {containerPort: 9, protocol: TCP}
                status:
                  phase: Running
                  podIP: 10.1.0.1
                  hostIP: 10.0.0.1
                  conditions:
                    - {type: Ready, status: 'True'}
                  containerStatuses:
                    - {name: app, containerID: 'containerd://a', image: '', imageID: '', ready: true, restartCount: 0}
                  initContainerStatuses:
                    - {name: init, containerID: 'containerd://i', image: '', imageID: '', ready: true, restartCount: 0}
              - metadata: {name: pending, namespace: shop, uid: uid-pending, resourceVersion: '1'}
                spec:
                  containers:
                    - {name: c}
                status: {phase: Pending}
              - metadata: {name: six, namespace: other, uid: uid-six, resourceVersion: '1'}
                spec:
                  nodeName: n2
                  containers:
                    - name: c
                      ports:
                        - {containerPort: 1, protocol: TCP}
                    - {name: d}
                status: {phase: Succeeded, podIP: 'fd00::1'}
