# The settings of both servers. Add the options that your app gives to openRegion.
apiVersion: v1
kind: ConfigMap
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
data:
  sojourn.yaml: |
    region: eu
    admin: { host: 0.0.0.0, port: 7402 }
    processes: { port: 7403 }
    # For a second region:
    # links: { host: 0.0.0.0, port: 7400 }
    # peers: { us: "wss://us.shop.example:443/sojourn-links" }
