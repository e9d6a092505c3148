# Without the preset, a read-only root file system still needs a volume for storagePath.
# has: - name: collector-storage
# has: mountPath: "/tmp/alloy"
# lacks: safe-to-evict
alloy:
  securityContext:
    readOnlyRootFilesystem: true
    runAsNonRoot: true
