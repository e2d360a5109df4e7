# Adds the server of a fourth region, sa, to docker-compose.yml. Start it, and announce it to the running regions,
# which send it all sessions. docs/operations/servers.md starts the cluster, and defines the shortcut `on`.
#
#   $ echo COMPOSE_FILE=docker-compose.yml:deploy/compose-fourth-region.yml >> .env
#   $ docker compose up -d server-sa
#   $ until on eu sojourn region add sa ws://server-sa:7400 --admin-url http://server-sa:7402; do sleep 2; done
#   $ until on sa sojourn status --check; do sleep 2; done
#   $ on eu sojourn verify --wait 1m
#   …
#   "ap", "eu", "sa", "us" hold the same records
#
# This file repeats the settings of the other servers, because YAML's anchors do not reach across files.

services:
  server-sa:
    image: ${SERVER_IMAGE:-sojourn}
    pull_policy: never
    restart: unless-stopped
    init: true
    stop_grace_period: 30s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on: { secrets: { condition: service_completed_successfully } }
    healthcheck: { test: [CMD, node, /app/deploy/docker/health.mjs], interval: 5s, timeout: 30s, retries: 15 }
    environment:
      SOJOURN_REGION: sa
      SOJOURN_PEERS: eu=ws://server-eu:7400,us=ws://server-us:7400,ap=ws://server-ap:7400
      SOJOURN_ADMIN_PEERS: eu=http://server-eu:7402,us=http://server-us:7402,ap=http://server-ap:7402
      SOJOURN_SECRET_FILE: /run/secrets/link_secret
      SOJOURN_TOKENS_FILE: /run/secrets/tokens
      SOJOURN_LINKS_HOST: 0.0.0.0
      SOJOURN_LINKS_PORT: "7400"
      SOJOURN_CLIENTS_HOST: 0.0.0.0
      SOJOURN_CLIENTS_PORT: "7401"
      SOJOURN_CONSISTENCY_READ: ${SOJOURN_CONSISTENCY_READ:-local}
      SOJOURN_CONSISTENCY_WRITE: ${SOJOURN_CONSISTENCY_WRITE:-}
      SOJOURN_FSYNC: ${SOJOURN_FSYNC:-everysec}
      SOJOURN_LOG_LEVEL: ${SOJOURN_LOG_LEVEL:-info}
      HEALTH_URL: http://127.0.0.1:7402/readyz
    volumes: ["sa-data:/var/lib/sojourn", "server-secrets:/run/secrets:ro"]
    ports: ["127.0.0.1:${CLIENTS_SA_PORT-}:7401", "127.0.0.1:${ADMIN_SA_PORT-}:7402"]
    networks: [sa, between]

networks:
  sa: {}

volumes:
  sa-data: {}
