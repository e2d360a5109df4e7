# Apps connect to any pod that is ready.
apiVersion: v1
kind: Service
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  selector: { app.kubernetes.io/name: sojourn }
  ports:
    - { name: clients, port: 7401, targetPort: clients }
---
# Other regions link to any pod, which passes a link on to the one that runs the shard.
apiVersion: v1
kind: Service
metadata:
  name: sojourn-peers
  labels: { app.kubernetes.io/name: sojourn }
spec:
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: sojourn }
  ports:
    - { name: peers, port: 7400, targetPort: peers }
---
# For operators and Prometheus, also at pods that are not ready. Never give it an external address.
apiVersion: v1
kind: Service
metadata:
  name: sojourn-admin
  labels: { app.kubernetes.io/name: sojourn }
spec:
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: sojourn }
  ports:
    - { name: admin, port: 7402, targetPort: admin }
