"""The objects of a large Kubernetes cluster, and their changes.

Pods of about 9 KB belong to workloads of 1 to 140 replicas, each with a Service and EndpointSlices. A third of the
workloads have a mesh sidecar. Two fifths are scraped by annotation, two fifths by ServiceMonitors, and the rest not at all.
"""

import collections
import contextlib
import hashlib
import itertools
import json
import random
import threading
import time

REPLICAS = [1, 2, 2, 3, 3, 3, 4, 5, 6, 8, 10, 13, 20, 30, 140]
MONITORS = 120
PODS_PER_MACHINE = 30
ENDPOINTS_PER_SLICE = 100
WORKLOADS_PER_NAMESPACE = 10
CREATED = "2026-01-01T00:00:00Z"


def encode(value):
    return json.dumps(value, separators=(",", ":")).encode()


def digest(*parts):
    return hashlib.sha256(repr(parts).encode()).hexdigest()


def uid(*parts):
    text = digest(*parts)
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:32]}"


def pod_ip(number):
    return f"127.{16 + number // 62500}.{number // 250 % 250}.{1 + number % 250}"


def managed_fields(manager, owned):
    def paths(value):
        if isinstance(value, dict):
            return {"f:" + name: paths(item) for name, item in value.items()}
        if isinstance(value, list) and value and isinstance(value[0], dict) and "containerID" not in value[0]:
            return {f'k:{{"name":"{item.get("name", index)}"}}': {".": {}, **paths(item)} for index, item in enumerate(value)}
        return {}

    return {"manager": manager, "operation": "Update", "apiVersion": "v1", "time": CREATED, "fieldsType": "FieldsV1", "fieldsV1": paths(owned)}


class Workload:
    """A Deployment with its Service. A pod is a number, from which all its own fields derive."""

    def __init__(self, index, pods, port, machines, monitors):
        shifted = index + index // len(REPLICAS)  # gives every size every combination of properties
        self.pods, self.port, self.machines = pods, port, machines
        self.name, self.namespace = f"shop-service-{index}", f"team-{index // WORKLOADS_PER_NAMESPACE}"
        self.job = ["annotations", "monitors", "annotations", "monitors", None][shifted % 5]
        self.has_sidecar, self.is_applied = shifted % 3 == 0, shifted % 3 == 1
        self.monitor = next(monitors) if self.job == "monitors" else None
        self.hash, self.changed_at = digest(index)[:10], collections.defaultdict(lambda: CREATED)

        common = {"name": self.name, "instance": self.name, "version": f"1.{index % 40}.0", "component": "backend", "managed-by": "Helm"}
        self.labels = {**{"app.kubernetes.io/" + name: value for name, value in common.items()}, "helm.sh/chart": self.name + "-2.4.1", "team": self.namespace}
        self.service_labels = {**self.labels, **({"monitor": self.monitor} if self.monitor else {})}
        self.ports = [{"name": "http", "port": 8080, "protocol": "TCP"}, {"name": "metrics", "port": port, "protocol": "TCP"}]
        self.template = encode(self.pod_template()).split(b"~")

    def container(self, name, ports, variables):
        return {
            "name": name, "image": f"registry.example.com/platform/{name}:1.24.3", "imagePullPolicy": "IfNotPresent",
            "ports": [{"name": name, "containerPort": port, "protocol": "TCP"} for name, port in ports],
            "env": [{"name": f"SHOP_SETTING_{i}", "value": digest(name, i)[:20]} for i in range(variables)],
            "resources": {"limits": {"memory": "256Mi"}, "requests": {"cpu": "100m", "memory": "256Mi"}},
            "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080, "scheme": "HTTP"}, "periodSeconds": 10, "failureThreshold": 3},
            "volumeMounts": [{"name": "kube-api-access", "readOnly": True, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}],
            "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File"}

    def pod_template(self):
        """A pod in which ~name~ stands for a field of the individual pod."""
        labels = {**self.labels, "pod-template-hash": self.hash}
        annotations = {"checksum/config": digest(self.name), "kubectl.kubernetes.io/restartedAt": CREATED}
        containers, init = [self.container(self.name, [("http", 8080), ("metrics", self.port)], 16)], []
        if self.job == "annotations":
            annotations |= {"prometheus.io/scrape": "true", "prometheus.io/port": str(self.port), "prometheus.io/path": "/metrics"}
        if self.has_sidecar:
            containers.append(self.container("mesh-proxy", [("proxy-admin", 15090)], 16))
            init.append(self.container("mesh-init", [], 0))
            labels |= {"mesh.example.com/tls-mode": "mutual", "mesh.example.com/canonical-name": self.name, "mesh.example.com/revision": "stable"}
            injected = {"initContainers": ["mesh-init"], "containers": ["mesh-proxy"], "volumes": [f"mesh-volume-{i}" for i in range(9)], "revision": "stable"}
            annotations |= {"mesh.example.com/status": json.dumps(injected), "kubectl.kubernetes.io/default-container": self.name}

        def statuses(containers, first):
            return [{"name": c["name"], "image": c["image"], "imageID": f"{c['image']}@sha256:{digest(c['name'])}", "ready": True, "restartCount": 0,
                     "containerID": f"containerd://~id{i}~", "state": {"running": {"startedAt": CREATED}}} for i, c in enumerate(containers, first)]

        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{self.name}-{self.hash}", "uid": uid(self.name), "controller": True}
        meta = {"labels": labels, "annotations": annotations, "ownerReferences": [owner]}
        tolerations = [{"key": "node.kubernetes.io/" + key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300} for key in ("not-ready", "unreachable")]
        spec = {"nodeName": "~node~", "containers": containers, "initContainers": init, "restartPolicy": "Always", "serviceAccountName": self.name, "tolerations": tolerations}
        conditions = [{"type": kind, "status": "~ready~", "lastProbeTime": None, "lastTransitionTime": CREATED} for kind in ("Initialized", "Ready", "ContainersReady", "PodScheduled")]
        status = {"phase": "~phase~", "podIP": "~ip~", "hostIP": "~host~", "conditions": conditions, "qosClass": "Burstable", "startTime": CREATED,
                  "containerStatuses": statuses(containers, 0), "initContainerStatuses": statuses(init, 2)}
        managed = [managed_fields("kube-controller-manager", {"metadata": meta, "spec": spec}), managed_fields("kubelet", {"status": status})]
        meta = {**self.meta("~name~", "~version~"), "uid": "~uid~", **meta, "managedFields": managed}
        return {"kind": "Pod", "apiVersion": "v1", "metadata": meta, "spec": spec, "status": status}

    def meta(self, name, version, **more):
        return {"name": name, "namespace": self.namespace, "uid": uid(name), "resourceVersion": str(version), "creationTimestamp": CREATED, **more}

    def reference(self, pod):
        return {"kind": "Pod", "namespace": self.namespace, "name": f"{self.name}-{self.hash}-{pod * 2654435761 % 16**6:06x}", "uid": uid(pod)}

    def machine(self, pod):
        return f"worker-{pod % self.machines}.eu-west-1.compute.example"

    def pod(self, pod, version, phase="Running", ready=True):
        machine = pod % self.machines
        fields = {**self.reference(pod), "version": str(version), "phase": phase, "ready": str(ready), "node": self.machine(pod),
                  "ip": "" if phase == "Pending" else pod_ip(pod), "host": f"127.8.{machine // 250}.{1 + machine % 250}",
                  **{f"id{i}": digest(pod, i) for i in range(3 if self.has_sidecar else 1)}}
        parts = self.template.copy()
        parts[1::2] = [fields[name.decode()].encode() for name in parts[1::2]]
        return b"".join(parts)

    def service(self, version):
        spec = {"type": "ClusterIP", "clusterIP": "127.9.0.1", "ipFamilies": ["IPv4"], "ports": self.ports, "selector": {"app.kubernetes.io/name": self.name}}
        annotations = {"meta.helm.sh/release-name": self.name, "meta.helm.sh/release-namespace": self.namespace}
        if self.is_applied:
            applied = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": self.name, "namespace": self.namespace, "labels": self.service_labels}, "spec": spec}
            annotations = {"kubectl.kubernetes.io/last-applied-configuration": encode(applied).decode()}
        meta = self.meta(self.name, version, labels=self.service_labels, annotations=annotations, managedFields=[managed_fields("helm", {"spec": spec})])
        return encode({"kind": "Service", "apiVersion": "v1", "metadata": meta, "spec": spec})

    def parts(self):
        return range(-(-len(self.pods) // ENDPOINTS_PER_SLICE))

    def slice(self, part, version):
        endpoints = [{"addresses": [pod_ip(pod)], "conditions": {"ready": True, "serving": True, "terminating": False}, "nodeName": self.machine(pod),
                      "zone": f"zone-{pod % self.machines % 3}", "targetRef": self.reference(pod)} for pod in self.pods[part * ENDPOINTS_PER_SLICE:][:ENDPOINTS_PER_SLICE]]
        labels = {**self.service_labels, "kubernetes.io/service-name": self.name, "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io"}
        meta = self.meta(f"{self.name}-{part:05}", version, labels=labels, annotations={"endpoints.kubernetes.io/last-change-trigger-time": self.changed_at[part]})
        return encode({"kind": "EndpointSlice", "apiVersion": "discovery.k8s.io/v1", "metadata": meta, "addressType": "IPv4", "endpoints": endpoints, "ports": self.ports})


class Fleet:
    """The objects of a Kubernetes cluster, and the log of their changes."""

    def __init__(self, pods, port):
        self.monitors = [f"monitor-{i}" for i in range(MONITORS)]
        self.workloads = []
        self.next_pod = 0
        self.random = random.Random(1)
        self.version = 1
        self.events = collections.defaultdict(list)
        # The times at which scraped pods were created and deleted, by address.
        self.created = {}
        self.deleted = {}

        names = itertools.cycle(self.monitors)
        sizes = itertools.cycle(REPLICAS)
        while self.next_pod < pods:
            members = list(range(self.next_pod, min(pods, self.next_pod + next(sizes))))
            self.workloads.append(Workload(len(self.workloads), members, port, max(1, pods // PODS_PER_MACHINE), names))
            self.next_pod += len(members)

        self.positions = [(workload, index) for workload in self.workloads for index in range(len(workload.pods))]
        self.target_count = len(self.addresses())

        # Rendering a list for each node would take more CPU time than the node needs to read it.
        self.rendered = {
            "servicemonitors": {name: self.monitor(name) for name in self.monitors},
            "services": {workload.name: workload.service(1) for workload in self.workloads},
            "pods": {pod: workload.pod(pod, 1) for workload in self.workloads for pod in workload.pods},
            "endpointslices": {(workload.name, part): workload.slice(part, 1) for workload in self.workloads for part in workload.parts()},
        }

    def addresses(self):
        """Returns the addresses of the pods that should be scraped now."""
        return [pod_ip(pod) for workload in self.workloads if workload.job for pod in workload.pods]

    def monitor(self, name):
        rules = {"relabelings": [{"sourceLabels": ["__meta_kubernetes_pod_node_name"], "targetLabel": "node"}],
                 "metricRelabelings": [{"sourceLabels": ["__name__"], "regex": "go_gc_.*", "action": "drop"}]}
        spec = {"selector": {"matchLabels": {"monitor": name}}, "namespaceSelector": {"any": True}, "endpoints": [{"port": "metrics", **rules}]}
        meta = {"name": name, "namespace": "monitoring", "uid": uid(name), "resourceVersion": "1"}
        return encode({"kind": "ServiceMonitor", "apiVersion": "monitoring.coreos.com/v1", "metadata": meta, "spec": spec})

    def snapshot(self, kind):
        """Returns a version, and objects that are at least as new."""
        return self.version, list(self.rendered.get(kind, {}).values())

    def emit(self, kind, key, change, render):
        version = self.version + 1
        body = render(version)
        if change == "DELETED":
            del self.rendered[kind][key]
        else:
            self.rendered[kind][key] = body

        self.events[kind].append((version, event(change, body)))
        self.version = version

    def replace_pod(self):
        """Replaces a random pod with the events of a rolling update."""
        workload, index = self.random.choice(self.positions)
        old = workload.pods[index]
        new = workload.pods[index] = self.next_pod
        self.next_pod += 1

        part = index // ENDPOINTS_PER_SLICE
        workload.changed_at[part] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        if workload.job:
            self.created[pod_ip(new)] = self.deleted[pod_ip(old)] = time.time()

        self.emit("pods", new, "ADDED", lambda version: workload.pod(new, version, "Pending", False))
        self.emit("pods", new, "MODIFIED", lambda version: workload.pod(new, version, ready=False))
        self.emit("pods", new, "MODIFIED", lambda version: workload.pod(new, version))
        self.emit("endpointslices", (workload.name, part), "MODIFIED", lambda version: workload.slice(part, version))
        self.emit("pods", old, "MODIFIED", lambda version: workload.pod(old, version, ready=False))
        self.emit("pods", old, "DELETED", lambda version: workload.pod(old, version, ready=False))

    @contextlib.contextmanager
    def churn(self, rate):
        """Replaces this many pods per second in the background."""
        stopped = threading.Event()

        def replace():
            due = time.time()
            while not stopped.wait(due - time.time()):
                self.replace_pod()
                due += 1 / rate

        thread = threading.Thread(target=replace)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()


def event(change, body):
    return b'{"type":"%s","object":%s}\n' % (change.encode(), body)
