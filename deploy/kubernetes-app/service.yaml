# Point your Ingress or Gateway here, with HTTPS, and keep /metrics private.
apiVersion: v1
kind: Service
metadata:
  name: app
  labels: { app.kubernetes.io/name: app }
spec:
  selector: { app.kubernetes.io/name: app }
  ports:
    - { name: http, port: 80, targetPort: http }
