# Needs a network plugin that enforces policies. Egress stays open, because the database may be anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: app
  labels: { app.kubernetes.io/name: app }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: app }
  policyTypes: [Ingress]
  ingress:
    # The pods call each other, on ports that they choose at their start. A backup calls them, too.
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: app }
        - podSelector:
            matchLabels: { app.kubernetes.io/name: app-backup }
    # Requests. Limit them to your ingress controller and Prometheus with `from`.
    - ports:
        - { protocol: TCP, port: http }
