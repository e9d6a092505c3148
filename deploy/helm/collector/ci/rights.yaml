# Permissions in two namespaces only, for an existing service account.
# has: namespace: shop
# has: namespace: stock
# has: name: known
# has: - pods
# lacks: kind: ClusterRole
# lacks: secrets
# lacks: nodes
rbac:
  namespaces: [shop, stock]
  rules:
    - apiGroups: [""]
      resources: [pods]
      verbs: [list, watch]
serviceAccount:
  create: false
  name: known
