# Needs a network plugin that enforces policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: sojourn }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: app }
        - podSelector:
            matchLabels: { app.kubernetes.io/name: app-backup }
      ports:
        - { protocol: TCP, port: processes }
    # All ports, because a command that you run in a server's pod chooses its own.
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: sojourn }
    # Put the namespace of your Prometheus here.
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
      ports:
        - { protocol: TCP, port: admin }
    # Links of other regions. Limit them to your ingress controller with `from`.
    - ports:
        - { protocol: TCP, port: links }
---
# Adds to the policy of kubernetes-app: the servers call the app's pods, too.
# If your app has no policy, remove this one. Alone, it would block your users' requests.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: app-from-sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: app }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: sojourn }
