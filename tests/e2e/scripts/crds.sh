#!/bin/bash
# Creates the CRDs that the scenarios need, unless the cluster has them. The suite runs this script with its own KUBECONFIG.
#
#   crds.sh RUN
#
# The Prometheus Operator's CRDs are created without a schema. The collector only reads their objects.
set -euo pipefail
: "${KUBECONFIG:?}"
label=collector-e2e=${1:?}
existing=$(kubectl get customresourcedefinitions -o name)

definitions() {
	if [[ $existing != *podlogs.monitoring.grafana.com* ]]; then
		kubectl label --local -o json -f deploy/helm/collector/charts/crds/crds/podlogs.yaml "$label"
	fi
	for definition in ServiceMonitor:v1 PodMonitor:v1 Probe:v1 PrometheusRule:v1 ScrapeConfig:v1alpha1; do
		kind=${definition%:*}
		plural=${kind,,}s
		[[ $existing = *"/$plural.monitoring.coreos.com"* ]] || cat <<-END
			{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
			 "metadata": {"name": "$plural.monitoring.coreos.com", "labels": {"collector-e2e": "${label#*=}"}},
			 "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": "$kind", "plural": "$plural"},
			  "versions": [{"name": "${definition#*:}", "served": true, "storage": true,
			   "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}
		END
	done
}

missing=$(definitions)
[ -n "$missing" ] || exit 0
kubectl create -f - <<<"$missing"
# `kubectl wait` fails instead of waiting while a new CRD has no conditions.
for _ in $(seq 60); do
	kubectl wait --for condition=Established customresourcedefinitions -l "$label" && exit 0
	sleep 1
done
exit 1
