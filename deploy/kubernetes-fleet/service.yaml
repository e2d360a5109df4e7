# Only other regions need a Service. The app finds the servers in the database.
apiVersion: v1
kind: Service
metadata:
  name: sojourn-links
  labels: { app.kubernetes.io/name: sojourn }
spec:
  # A new region needs its links to become ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: sojourn }
  ports:
    - { name: links, port: 7400, targetPort: links }
