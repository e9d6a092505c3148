# The flags of the README's command.
# helm: --set preset=cluster --set image.registry=registry.example --set alloy.configMap.externalLabels.cluster=production --set alloy.extraEnv[0].name=REMOTE_WRITE_URL,alloy.extraEnv[0].value=https://mimir.example/api/v1/push
# has: kind: HorizontalPodAutoscaler
# has: external_labels = {"cluster" = "production"}
# has: minReplicas: 3
# has: maxReplicas: 20
# has: value: https://mimir.example/api/v1/push
# warns: generate a new key each time
{}
