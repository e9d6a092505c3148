#!/bin/bash
# Installs Grafana's k8s-monitoring chart with deploy/k8s-monitoring/values.yaml on a one-node cluster, and waits for
# metrics, pod logs and events. It is not part of the suite, because it needs two charts from other repositories.
#
#   k8s-monitoring.sh DIR BINARY MONITORING_CHART OPERATOR
#
# DIR is as for cluster.sh. MONITORING_CHART is charts/k8s-monitoring of grafana/k8s-monitoring-helm, and OPERATOR is the
# directory `operator` of grafana/alloy-operator. The cluster cannot pull the operator's image, so this script does
# the operator's job: it installs Alloy's chart with the `spec` of each Alloy object as the values.
set -euo pipefail
[ $# = 4 ] || { sed -n '2,9s/^# \?//p' "$0"; exit 2; }

dir=$(realpath -m "$1")
binary=$(realpath "$2")
monitoring_chart=$3
operator=$4

scripts=$(realpath "$(dirname "$0")")
fixtures=$scripts/../fixtures
values=$scripts/../../../deploy/k8s-monitoring/values.yaml
work=$dir/k8s-monitoring

cluster() { "$scripts/cluster.sh" "$1" "$dir" "${@:2}"; }
kubectl() { cluster run kubectl --namespace monitoring "$@"; }
helm() { cluster run helm --namespace monitoring "$@"; }

stop() {
	kubectl get pods || true
	kubectl logs --selector app.kubernetes.io/name --prefix --tail=-1 >"$work/pods.log" || true
	cluster down
}

start_cluster() {
	local tag
	tag=$(sed -n 's/^ *tag: //p' "$values")

	"$scripts/image.sh" collector "registry.example/collector:$tag" "$binary" "$work/collector.tar"
	NODES=1 cluster up
	trap stop EXIT

	cluster load "$work/collector.tar"
	rm "$work/collector.tar"

	cluster run "$binary" run --storage.path="$work/receiver" --stability.level=experimental \
		"$fixtures/echo-receiver.alloy" >"$work/received.log" 2>&1 &
}

install_charts() {
	local name

	kubectl create namespace monitoring
	kubectl create secret generic collector-cluster-key --from-literal=key="$(openssl rand -hex 32)"
	kubectl apply --filename "$operator/config/crd/bases"

	helm install k8s "$monitoring_chart" --set alloy-operator.deploy=false --no-hooks \
		--values "$values" --values "$fixtures/k8s-monitoring.yaml"

	for name in $(kubectl get alloys --output 'jsonpath={.items[*].metadata.name}'); do
		kubectl get alloy "$name" --output 'jsonpath={.spec}' >"$work/$name.json"
		helm install "$name" "$operator/helm-charts/alloy" --values "$work/$name.json"
	done
}

# Waits until the receiver has logged a line that matches a regular expression.
expect() { # DESCRIPTION PATTERN
	local deadline=$((SECONDS + 120))

	until grep -qE -- "$2" "$work/received.log"; do
		[ $SECONDS -lt $deadline ] || { echo "FAILED  $1 did not arrive; the logs are in $work" >&2; exit 1; }
		sleep 1
	done
	echo "ok      $1"
}

rm -rf "$work"
mkdir -p "$work"
start_cluster
install_charts

kubectl wait pod/k8s-alloy-metrics-{0,1} --for=create --timeout=2m
kubectl wait pods --all --for=condition=Ready --timeout=2m

expect "kubelet metrics" 'kubelet_running_pods\{'
expect "container metrics" 'container_memory_working_set_bytes\{'
expect "pod logs" 'k8s-alloy-metrics-0.*integrations/alloy|integrations/alloy.*k8s-alloy-metrics-0'
expect "events" 'integrations/kubernetes/eventhandler'

kubectl get --raw /api/v1/namespaces/monitoring/pods/k8s-alloy-metrics-0:12345/proxy/api/v0/web/peers >"$work/peers.json"
grep -q k8s-alloy-metrics-1 "$work/peers.json" || { echo "FAILED  the pods did not form a cluster" >&2; exit 1; }
echo "ok      cluster of two pods"
