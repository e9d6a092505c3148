# OpenShift assigns the user ID.
# helm: --api-versions security.openshift.io/v1
# has: runAsNonRoot: true
# lacks: runAsUser
# lacks: fsGroup
# warns: generate a new key each time
preset: cluster
