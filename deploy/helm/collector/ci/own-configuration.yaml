# The user's configuration is not edited.
# lacks: names =
# warns: rbac.namespaces: the configuration discovers in all namespaces
# warns: alloy.configMap.externalLabels: only the preset's configuration
rbac:
  namespaces: [shop]
alloy:
  configMap:
    externalLabels: {cluster: north}
    content: discovery.kubernetes "pods" { role = "pod" }
