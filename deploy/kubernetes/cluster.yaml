---
# Source: collector/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: collector
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: "collector"
      app.kubernetes.io/instance: "collector"

---
# Source: collector/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: collector
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
automountServiceAccountToken: true
---
# Source: collector/templates/configuration.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: collector
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
data:
  config.alloy: |2
    // Scrapes pods that have these annotations, and writes to the URL in the REMOTE_WRITE_URL environment variable:
    //   prometheus.io/scrape: "true"
    //   prometheus.io/port: "8080"       default: every declared port, or port 80 if a container has none
    //   prometheus.io/path: "/metrics"
    //   prometheus.io/scheme: "http"

    discovery.kubernetes "pods" {
    	role = "pod"
    }

    discovery.relabel "pods" {
    	targets = discovery.kubernetes.pods.targets

    	rule {
    		source_labels = ["__meta_kubernetes_pod_annotation_prometheus_io_scrape"]
    		regex         = "true"
    		action        = "keep"
    	}

    	rule {
    		source_labels = ["__meta_kubernetes_pod_phase"]
    		regex         = "Succeeded|Failed"
    		action        = "drop"
    	}

    	// An init container that declares a port is a native sidecar, which keeps running.
    	rule {
    		source_labels = ["__meta_kubernetes_pod_container_init", "__meta_kubernetes_pod_container_port_number"]
    		regex         = "true;"
    		action        = "drop"
    	}

    	// Discovery returns one target per port. With the annotation, they all get the same address and are deduplicated.
    	rule {
    		source_labels = ["__meta_kubernetes_pod_ip", "__meta_kubernetes_pod_annotation_prometheus_io_port"]
    		regex         = "([0-9.]+);([0-9]+)"
    		replacement   = "$1:$2"
    		target_label  = "__address__"
    	}

    	rule {
    		source_labels = ["__meta_kubernetes_pod_ip", "__meta_kubernetes_pod_annotation_prometheus_io_port"]
    		regex         = "(.*:.*);([0-9]+)"
    		replacement   = "[$1]:$2"
    		target_label  = "__address__"
    	}

    	rule {
    		source_labels = ["__meta_kubernetes_pod_annotation_prometheus_io_path"]
    		regex         = "(.+)"
    		target_label  = "__metrics_path__"
    	}

    	rule {
    		source_labels = ["__meta_kubernetes_pod_annotation_prometheus_io_scheme"]
    		regex         = "(https?)"
    		target_label  = "__scheme__"
    	}

    	rule {
    		source_labels = ["__meta_kubernetes_namespace"]
    		target_label  = "namespace"
    	}

    	rule {
    		source_labels = ["__meta_kubernetes_pod_name"]
    		target_label  = "pod"
    	}
    }

    prometheus.scrape "pods" {
    	targets    = discovery.relabel.pods.output
    	job_name   = "pods"
    	forward_to = [prometheus.remote_write.default.receiver]

    	clustering {
    		enabled = true
    	}
    }

    // The collector's own metrics. Each pod scrapes itself.
    prometheus.exporter.self "default" { }

    prometheus.scrape "self" {
    	targets    = prometheus.exporter.self.default.targets
    	forward_to = [prometheus.remote_write.default.receiver]

    	// Grafana assumes this interval. With a longer one, panels that show rates are empty.
    	scrape_interval = "15s"
    }

    prometheus.remote_write "default" {
    	endpoint {
    		url = sys.env("REMOTE_WRITE_URL")
    	}
    }

---
# Source: collector/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: collector
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
rules:
  - apiGroups:
    - ""
    resources:
    - endpoints
    - events
    - namespaces
    - pods
    - pods/log
    - services
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - discovery.k8s.io
    - networking.k8s.io
    resources:
    - endpointslices
    - ingresses
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - apps
    - extensions
    resources:
    - replicasets
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - batch
    resources:
    - jobs
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - monitoring.coreos.com
    resources:
    - alertmanagerconfigs
    - podmonitors
    - probes
    - prometheusrules
    - scrapeconfigs
    - servicemonitors
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - monitoring.grafana.com
    resources:
    - podlogs
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - ""
    resources:
    - nodes
    - nodes/metrics
    - nodes/pods
    verbs:
    - get
    - list
    - watch
  - nonResourceURLs:
    - /metrics
    - /metrics/slis
    verbs:
    - get
---
# Source: collector/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: collector
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: collector
subjects:
  - kind: ServiceAccount
    name: collector
    namespace: monitoring
---
# Source: collector/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: collector-local
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
rules:
  - apiGroups:
    - ""
    resources:
    - configmaps
    - secrets
    verbs:
    - get
    - list
    - watch
---
# Source: collector/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: collector-local
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: collector-local
subjects:
  - kind: ServiceAccount
    name: collector
    namespace: monitoring

---
# Source: collector/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: collector
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
spec:
  type: ClusterIP
  internalTrafficPolicy: Cluster
  selector:
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
  ports:
    - name: http-metrics
      port: 12345
      targetPort: 12345
      protocol: TCP
      appProtocol: "tcp"
---
# Source: collector/templates/services.yaml
# Provides DNS names for the pods, so that they can discover each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: collector-cluster
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
  ports:
    # Not named http-metrics, because a ServiceMonitor would then scrape each pod twice.
    - name: "http"
      port: 12345
      targetPort: 12345
      protocol: TCP
      appProtocol: "tcp"
---
# Source: collector/templates/autoscaling.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: collector
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: collector
  minReplicas: 3
  maxReplicas: 20
  behavior:
    scaleDown:
      policies:
      - periodSeconds: 300
        type: Percent
        value: 25
      selectPolicy: Max
      stabilizationWindowSeconds: 900
    scaleUp:
      policies:
      - periodSeconds: 30
        type: Percent
        value: 100
      - periodSeconds: 30
        type: Pods
        value: 4
      selectPolicy: Max
      stabilizationWindowSeconds: 0
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 70
---
# Source: collector/templates/workload.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: collector
  namespace: monitoring
  labels:
    helm.sh/chart: "collector-2.1.0"
    app.kubernetes.io/name: "collector"
    app.kubernetes.io/instance: "collector"
    app.kubernetes.io/version: "2.1.0"
    app.kubernetes.io/managed-by: "Helm"
spec:
  minReadySeconds: 0
  revisionHistoryLimit: 10
  # The headless Service, which gives each pod a DNS name.
  serviceName: collector-cluster
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: "collector"
      app.kubernetes.io/instance: "collector"
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: collector
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: storage
      labels:
        app.kubernetes.io/name: "collector"
        app.kubernetes.io/instance: "collector"
    spec:
      serviceAccountName: collector
      securityContext:
        fsGroup: 473
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 473
        runAsNonRoot: true
        runAsUser: 473
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: collector
          image: "collector:2.1.0"
          imagePullPolicy: IfNotPresent
          args:
            - run
            - "/etc/alloy/config.alloy"
            - "--storage.path=/var/lib/collector"
            - "--server.http.listen-addr=0.0.0.0:12345"
            - "--server.http.ui-path-prefix=/"
            - "--stability.level=generally-available"
            - --cluster.enabled
            - --cluster.join-addresses=collector-cluster
            - --cluster.key-file=/etc/collector/cluster/key
          env:
            # Sets the `instance` label of the collector's own metrics. In a DaemonSet it is the node name, which configurations rely on,
            # as with Alloy's chart. Other controllers can run two pods on one node.
            - name: HOSTNAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: K8S_NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # A hash of this template. After an upgrade, a hook waits for the pods that have it.
            - name: COLLECTOR_REVISION
              value: "aad2dc517cea3007"
            - name: COLLECTOR_SERVER_HTTP_ACCESS
              value: local
            # Commands in the container, such as those of lifecycle hooks, authenticate with the key.
            - name: COLLECTOR_CLUSTER_KEY_FILE
              value: /etc/collector/cluster/key
            - name: COLLECTOR_SHUTDOWN_GRACE_PERIOD
              value: "60s"
            - name: COLLECTOR_CLUSTER_ADVERTISE_ADDRESS
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # Pods have this label from Kubernetes 1.35. On older versions, the zone is unknown.
            - name: COLLECTOR_CLUSTER_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # Keeps the disk queues below the size at which Kubernetes evicts the pod.
            - name: COLLECTOR_STORAGE_LIMIT
              valueFrom:
                resourceFieldRef:
                  resource: limits.ephemeral-storage
                  divisor: "1"
            - name: REMOTE_WRITE_URL
              valueFrom:
                secretKeyRef:
                  key: remote-write-url
                  name: collector
          ports:
            - name: http-metrics
              containerPort: 12345
          readinessProbe:
            httpGet:
              path: /-/ready
              port: 12345
              scheme: HTTP
            initialDelaySeconds: 1
            periodSeconds: 5
            timeoutSeconds: 1
          livenessProbe:
            tcpSocket:
              port: 12345
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              ephemeral-storage: 1Gi
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            # Mounts the whole directory, because Kubernetes does not update single-file mounts.
            - name: config
              mountPath: /etc/alloy
            - name: cluster-key
              mountPath: /etc/collector/cluster
              readOnly: true
            - name: "storage"
              mountPath: "/var/lib/collector"
      volumes:
        - name: config
          configMap:
            name: collector
        - name: cluster-key
          secret:
            secretName: collector
            items:
              - key: "cluster-key"
                path: key
        - name: storage
          emptyDir: {}
      dnsPolicy: ClusterFirst
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/instance: collector
              app.kubernetes.io/name: collector
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        - labelSelector:
            matchLabels:
              app.kubernetes.io/instance: collector
              app.kubernetes.io/name: collector
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
