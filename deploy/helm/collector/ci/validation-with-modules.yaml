# The hook lacks the volume, and would reject this valid configuration.
# helm: --is-upgrade
# lacks: pre-upgrade
alloy:
  configMap:
    content: import.file "modules" { filename = file.path_join(module_path, "modules") }
  mounts:
    extra:
      - {name: modules, mountPath: /etc/alloy/modules}
controller:
  volumes:
    extra:
      - name: modules
        configMap: {name: modules}
