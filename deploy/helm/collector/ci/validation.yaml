# The hook has the pods' flags and variables, and needs no object that the upgrade creates.
# helm: --is-upgrade --show-only templates/validation.yaml
# has: - validate
# has: - --config.format=prometheus
# has: scrape_configs: []
# has: optional: true
# has: runAsUser: 1000660000
# has: readOnlyRootFilesystem: true
# has: operator: Exists
# lacks: secretName
# lacks: serviceAccountName
# lacks: Probe
preset: cluster
alloy:
  configMap:
    content: "scrape_configs: []"
  extraArgs: [--config.format=prometheus]
  securityContext:
    runAsUser: 1000660000
  envFrom:
    - secretRef: {name: receiver}
controller:
  tolerations:
    - operator: Exists
