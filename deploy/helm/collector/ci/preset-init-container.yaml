# An init container that needs its image's user still starts.
# has: type: RuntimeDefault
# lacks: runAs
# warns: generate a new key each time
preset: cluster
global:
  podSecurityContext:
    fsGroup: 2000
controller:
  initContainers:
    - {name: chown, image: busybox}
