apiVersion: v2
name: collector
description: A telemetry collector that runs Grafana Alloy configurations, standalone or as a cluster that distributes scrape targets
type: application
version: 2.1.0
# The collector version, which is also the default image tag.
appVersion: "2.1.0"
# The oldest release that has every API the templates use unconditionally.
kubeVersion: ">=1.26.0-0"

dependencies:
  - name: crds
    version: 0.0.0
    condition: crds.create
