# By CPU: a server has one busy thread, and answers slower when that is. Memory follows the container's limit, not the load.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: sojourn }
  minReplicas: 3
  # One for each shard. Further pods would only pass calls on.
  maxReplicas: 16
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: AverageValue, averageValue: 600m }
  behavior:
    # Each change moves shards, whose caches start empty.
    scaleUp:
      stabilizationWindowSeconds: 30
      policies: [{ type: Percent, value: 100, periodSeconds: 60 }]
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{ type: Pods, value: 1, periodSeconds: 60 }]
---
# A drain of nodes takes one pod at a time, so that few shards move at once.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: sojourn }
