# What every pod is configured with; see docs/reference/options.md for all settings. Each pod gets its region and peers by its name, in statefulset.yaml.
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
    # A user's requests reach different pods, and each must see the last write. A pod that is deleted with its volume
    # loses nothing that a majority has acknowledged.
    consistency: { read: majority, write: majority, timeout: 3s }
    # Shorter than terminationGracePeriodSeconds.
    shutdownTimeout: 20s
  start.sh: |
    # A pod is a region, with the pod's name. Its peers are the first REPLICAS pods, and all with a lower number.
    # It learns of later ones from `sojourn region add` (scale.sh).
    set -eu
    base=${HOSTNAME%-*}
    peers= admins=
    ordinal=0
    while [ "$ordinal" -lt "$REPLICAS" ] || [ "$ordinal" -lt "${HOSTNAME##*-}" ]; do
      name=$base-$ordinal
      if [ "$name" != "$HOSTNAME" ]; then
        peers=${peers:+$peers,}$name=ws://$name.$PEER_SERVICE:7400
        admins=${admins:+$admins,}$name=http://$name.$PEER_SERVICE:7402
      fi
      ordinal=$((ordinal + 1))
    done
    # An empty variable would keep the peers that the region remembers.
    [ -n "$peers" ] || peers='{}'
    export SOJOURN_REGION="$HOSTNAME" SOJOURN_PEERS="$peers" SOJOURN_ADMIN_PEERS="$admins"
    exec sojourn serve --config /etc/sojourn/config/sojourn.yaml
