# Empty lists are not replaced with defaults.
# has: rules:
# has: []
# lacks: verbs
rbac:
  rules: []
  clusterRules: []
