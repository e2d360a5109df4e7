# What every pod is configured with; see docs/server.md for all settings. Each pod gets its region and peers by its name, in statefulset.yaml.
apiVersion: v1
kind: ConfigMap
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
data:
  sojourn.yaml: |
    data: /var/lib/sojourn
    secretFile: /etc/sojourn/secrets/link_secret
    tokensFile: /etc/sojourn/secrets/tokens
    links: { host: 0.0.0.0, port: 7400 }
    clients: { host: 0.0.0.0, port: 7401 }
    admin: { host: 0.0.0.0, port: 7402 }
    # A pod that is deleted with its volume loses nothing that a majority has acknowledged.
    consistency: { write: majority }
    # Shorter than terminationGracePeriodSeconds.
    shutdownTimeout: 20s
  start.sh: |
    # A pod is a region, by its own name; the others are its peers. REPLICAS is how many there are.
    set -eu
    base=${HOSTNAME%-*}
    peers= admins=
    ordinal=0
    while [ "$ordinal" -lt "$REPLICAS" ]; do
      name=$base-$ordinal
      if [ "$name" != "$HOSTNAME" ]; then
        peers=${peers:+$peers,}$name=ws://$name.$PEER_SERVICE:7400
        admins=${admins:+$admins,}$name=http://$name.$PEER_SERVICE:7402
      fi
      ordinal=$((ordinal + 1))
    done
    export SOJOURN_REGION="$HOSTNAME" SOJOURN_PEERS="$peers" SOJOURN_ADMIN_PEERS="$admins"
    exec sojourn serve --config /etc/sojourn/config/sojourn.yaml
