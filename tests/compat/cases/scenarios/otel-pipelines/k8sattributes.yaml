# The mock API server rejects watches, so both agents work from one listing. A receiver responds with 503 until the pods are
# listed, so each case waits first.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.processor.k8sattributes.p.input] }
    }
    otelcol.processor.k8sattributes "p" {
      auth_type         = "kubeConfig"
      wait_for_metadata = true
      ${ARGUMENTS}
      output { traces = [otelcol.exporter.otlphttp.out.input] }
    }
  env: {KUBECONFIG: "${DIR}/kubeconfig"}
  files:
    kubeconfig: |
      apiVersion: v1
      kind: Config
      current-context: mock
      clusters: [{name: mock, cluster: {server: "http://${SERVER}"}}]
      users: [{name: mock, user: {}}]
      contexts: [{name: mock, context: {cluster: mock, user: mock}}]
  serve:
    - {path: /api/v1/namespaces, contains: [watch=], status: 500}
    - path: /api/v1/namespaces
      headers: {Content-Type: application/json}
      body:
        json:
          kind: NamespaceList
          apiVersion: v1
          metadata: {resourceVersion: "1"}
          items:
            - metadata: {name: shop, uid: uid-shop, labels: {team: of-namespace, cost-center: "7"}}
    - {path: /api/v1/pods, contains: [watch=], status: 500}
    - path: /api/v1/pods
      headers: {Content-Type: application/json}
      body:
        json:
          kind: PodList
          apiVersion: v1
          metadata: {resourceVersion: "1"}
          items:
            - metadata:
                name: web
                namespace: shop
                uid: uid-web
                creationTimestamp: "2023-11-14T22:13:20Z"
                labels: {pod-template-hash: "5d4f8c7b9d", app: "old", app.kubernetes.io/name: "web", app.kubernetes.io/instance: "release", app.kubernetes.io/version: "1", team: "of-pod", canary: ""}
                annotations: {resource.opentelemetry.io/service.name: "storefront", resource.opentelemetry.io/service.namespace: "retail", resource.opentelemetry.io/service.version: "2"}
                ownerReferences: [{apiVersion: v1, kind: ReplicaSet, name: web-5d4f8c7b9d, uid: owner-web, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.1, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: cart
                namespace: shop
                uid: uid-cart
                creationTimestamp: "2023-11-14T22:13:20Z"
                labels: {pod-template-hash: "6f7b8", app: "cart", app.kubernetes.io/name: "cart-chart"}
                ownerReferences: [{apiVersion: v1, kind: ReplicaSet, name: cart-6f7b8, uid: owner-cart, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.2, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: bare
                namespace: shop
                uid: uid-bare
                creationTimestamp: "2023-11-14T22:13:20Z"
                ownerReferences: [{apiVersion: v1, kind: ReplicaSet, name: bare-set, uid: owner-bare, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.3, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: clean
                namespace: shop
                uid: uid-clean
                creationTimestamp: "2023-11-14T22:13:20Z"
                ownerReferences: [{apiVersion: v1, kind: Job, name: clean-28333333, uid: owner-clean, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.4, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: migrate
                namespace: shop
                uid: uid-migrate
                creationTimestamp: "2023-11-14T22:13:20Z"
                ownerReferences: [{apiVersion: v1, kind: Job, name: migrate-42, uid: owner-migrate, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.5, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: import
                namespace: shop
                uid: uid-import
                creationTimestamp: "2023-11-14T22:13:20Z"
                ownerReferences: [{apiVersion: v1, kind: Job, name: import-20231114, uid: owner-import, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.6, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: db-0
                namespace: shop
                uid: uid-db-0
                creationTimestamp: "2023-11-14T22:13:20Z"
                ownerReferences: [{apiVersion: v1, kind: StatefulSet, name: db, uid: owner-db-0, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.7, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: agent
                namespace: shop
                uid: uid-agent
                creationTimestamp: "2023-11-14T22:13:20Z"
                ownerReferences: [{apiVersion: v1, kind: DaemonSet, name: agent, uid: owner-agent, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.8, startTime: "2023-11-14T22:13:20Z"}
            - metadata:
                name: static
                namespace: shop
                uid: uid-static
                creationTimestamp: "2023-11-14T22:13:20Z"
                ownerReferences: [{apiVersion: v1, kind: Node, name: n1, uid: owner-static, controller: true}]
              spec: {nodeName: n1, containers: [{name: app, image: "app:1"}]}
              status: {podIP: 192.0.2.9, startTime: "2023-11-14T22:13:20Z"}
cases:
  - name: workloads
    with:
      ARGUMENTS: |
        extract {
          metadata = [
            "k8s.pod.name", "k8s.pod.start_time", "k8s.node.name", "k8s.deployment.name", "k8s.statefulset.name",
            "k8s.daemonset.name", "k8s.job.name", "k8s.cronjob.name", "service.name",
          ]
        }
    send:
      - {sleep: 4}
      - otlp:
          resourceSpans:
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.1"}}]}, scopeSpans: [{spans: [{name: s0}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.2"}}]}, scopeSpans: [{spans: [{name: s1}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.3"}}]}, scopeSpans: [{spans: [{name: s2}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.4"}}]}, scopeSpans: [{spans: [{name: s3}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.5"}}]}, scopeSpans: [{spans: [{name: s4}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.6"}}]}, scopeSpans: [{spans: [{name: s5}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.7"}}]}, scopeSpans: [{spans: [{name: s6}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.8"}}]}, scopeSpans: [{spans: [{name: s7}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.9"}}]}, scopeSpans: [{spans: [{name: s8}]}]}
  - name: annotations-override-labels
    with:
      ARGUMENTS: |
        extract {
          metadata         = ["service.name", "service.namespace", "service.version"]
          otel_annotations = true
        }
    send:
      - {sleep: 4}
      - otlp:
          resourceSpans:
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.1"}}]}, scopeSpans: [{spans: [{name: s0}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.2"}}]}, scopeSpans: [{spans: [{name: s1}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.1"}}, {key: service.name, value: {stringValue: "own"}}, {key: service.version, value: {stringValue: ""}}]}, scopeSpans: [{spans: [{name: s2}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.99"}}, {key: k8s.namespace.name, value: {stringValue: "shop"}}]}, scopeSpans: [{spans: [{name: s3}]}]}
  - name: rules-for-one-attribute
    with:
      ARGUMENTS: |
        extract {
          metadata = ["k8s.pod.name"]
          label {
            from     = "namespace"
            key      = "team"
            tag_name = "team"
          }
          label {
            from     = "pod"
            key      = "team"
            tag_name = "team"
          }
          label {
            from     = "pod"
            key      = "app"
            tag_name = "app"
          }
          label {
            from     = "pod"
            key      = "app.kubernetes.io/name"
            tag_name = "app"
          }
          label {
            from = "pod"
            key  = "canary"
          }
          label {
            from      = "namespace"
            key_regex = "cost-(.*)"
            tag_name  = "cost.$1"
          }
        }
    send:
      - {sleep: 4}
      - otlp:
          resourceSpans:
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.1"}}]}, scopeSpans: [{spans: [{name: s0}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.2"}}]}, scopeSpans: [{spans: [{name: s1}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.99"}}, {key: k8s.namespace.name, value: {stringValue: "shop"}}]}, scopeSpans: [{spans: [{name: s2}]}]}
  - name: first-association-decides
    with:
      ARGUMENTS: |
        extract {
          metadata = ["k8s.pod.name"]
        }
        pod_association {
          source {
            from = "resource_attribute"
            name = "host.name"
          }
        }
        pod_association {
          source {
            from = "resource_attribute"
            name = "k8s.pod.uid"
          }
        }
        pod_association {
          source {
            from = "resource_attribute"
            name = "k8s.pod.ip"
          }
        }
    send:
      - {sleep: 4}
      - otlp:
          resourceSpans:
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.8"}}, {key: k8s.pod.uid, value: {stringValue: "uid-web"}}]}, scopeSpans: [{spans: [{name: s0}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.8"}}, {key: k8s.pod.uid, value: {stringValue: "uid-unknown"}}]}, scopeSpans: [{spans: [{name: s1}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.8"}}]}, scopeSpans: [{spans: [{name: s2}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.8"}}, {key: host.name, value: {stringValue: "n1"}}]}, scopeSpans: [{spans: [{name: s3}]}]}
            - {resource: {attributes: [{key: k8s.pod.ip, value: {stringValue: "192.0.2.8"}}, {key: host.name, value: {stringValue: "192.0.2.2"}}]}, scopeSpans: [{spans: [{name: s4}]}]}
