# Values that install but do not work.
# warns: alloy.livenessProbe: the image has no program "wget"
# warns: alloy.lifecycle.preStop: the image has no program "/bin/sleep"
# warns: alloy.lifecycle.postStart: the image has no program "sh"
# warns: alloy.command: the image has no program "/bin/alloy"
# warns: alloy.listenAddr: the readiness probe cannot reach a loopback address
# has: /var/lib/collector-pods/
# warns: controller.hostPID: "false" is a string, which counts as true
# warns: controller.volumeClaimTemplates: a daemonset has no volume claims
# warns: controller.autoscaling.vertical.enabled: the API autoscaling.k8s.io/v1 is not available
alloy:
  command: [/bin/alloy]
  listenAddr: 127.0.0.1
  livenessProbe:
    exec:
      command: [wget, localhost:12345]
  lifecycle:
    postStart:
      exec:
        command: [sh, -c, "true"]
    preStop:
      exec:
        command: [/bin/sleep, "10"]
  mounts:
    varlog: true
controller:
  hostPID: "false"
  volumeClaimTemplates:
    - metadata:
        name: data
  autoscaling:
    vertical:
      enabled: true
