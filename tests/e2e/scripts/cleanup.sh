#!/bin/bash
# Waits until standard input is closed, then deletes what one run of the suite created in an existing cluster.
#
#   cleanup.sh KUBECONFIG RUN
#
# The run's namespaces are named collector-e2e-RUN-*, and its other cluster-scoped objects have the label collector-e2e=RUN.
set -uo pipefail
[ $# = 2 ] || { sed -n '2,6s/^# \?//p' "$0"; exit 2; }
export KUBECONFIG=${1:?}
run=${2:?}
echo ready
cat >/dev/null
exec >&2

for node in $(kubectl get nodes -l "collector-e2e=$run" -o name); do
	kubectl uncordon "$node"
	kubectl label "$node" collector-e2e-
done
# An APIService without a backend blocks the deletion of namespaces, so it is deleted first.
kubectl delete apiservices,clusterrolebindings,clusterroles -l "collector-e2e=$run"
namespaces=$(kubectl get namespaces -o name | sed -n "s|^namespace/\(collector-e2e-$run-.*\)|\1|p")
for namespace in $namespaces; do
	for release in $(helm list --short --deployed --failed --pending --namespace "$namespace"); do
		helm uninstall "$release" --namespace "$namespace"
	done
done
status=0
# shellcheck disable=SC2086 # one argument per namespace
[ -z "$namespaces" ] || kubectl delete namespace --timeout 5m $namespaces || status=1
kubectl delete customresourcedefinitions -l "collector-e2e=$run" || status=1
exit $status
