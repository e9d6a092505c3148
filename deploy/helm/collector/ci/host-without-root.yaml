# Another user could not write to the host's directory.
# lacks: collector-pods
# warns: log positions are lost with the pod, because only root can write
alloy:
  securityContext: {runAsUser: 473}
  mounts: {varlog: true}
