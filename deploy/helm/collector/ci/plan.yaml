# The plan has the key, and only the flags that it accepts.
# helm: --is-upgrade --show-only templates/plan.yaml
# has: --fail-on=lost-job
# has: --server=http://test-collector:12345
# has: - --config.format
# has: - prometheus
# has: name: COLLECTOR_CLUSTER_KEY_FILE
# has: mountPath: /tmp
# has: optional: true
# lacks: --storage
# lacks: --memory.limit
preset: cluster
alloy:
  configMap:
    content: "scrape_configs: []"
  extraArgs: [--config.format, prometheus, --memory.limit=1GiB]
