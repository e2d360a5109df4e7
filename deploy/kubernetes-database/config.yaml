# The settings of all pods of a region; see docs/reference/options.md for others.
apiVersion: v1
kind: ConfigMap
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
data:
  sojourn.yaml: |
    region: eu
    # The links port of each other region, at any of its servers.
    # peers: { us: "wss://sessions.us.example.net:7400" }
    locationFile: /etc/sojourn/secrets/location
    secretFile: /etc/sojourn/secrets/link_secret
    tokensFile: /etc/sojourn/secrets/tokens
    links: { host: 0.0.0.0, port: 7400 }
    clients: { host: 0.0.0.0, port: 7401 }
    admin: { host: 0.0.0.0, port: 7402 }
    processes: { port: 7403 }
    # Shorter than terminationGracePeriodSeconds.
    shutdownTimeout: 20s
