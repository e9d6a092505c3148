# The example that receives OTLP and scales on CPU.
# helm: --values examples/traces/values.yaml --set-file alloy.configMap.content=examples/traces/cluster.alloy
# has: otelcol.processor.tail_sampling "default" {
# has: targetPort: 4317
# has: targetPort: 4318
# has: preStop:
# has: kind: HorizontalPodAutoscaler
# has: averageUtilization: 70
# lacks: kind: ScaledObject
# warns: generate a new key each time
