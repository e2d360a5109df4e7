# Three regions on one machine: in each a server, and a shop that is its client.
#
#   docker compose up -d                                  shops at localhost:3001, 3002 and 3003
#   docker compose --profile balancer up -d               and nginx before them at localhost:8080 (any region) and 8081 (sticky)
#   docker compose --profile observability up -d          and Prometheus at localhost:9090, Grafana at localhost:3300
#   docker compose exec -T server-eu sojourn status --token-file /run/secrets/admin_token
#
# Each server publishes its client port and its admin port, which has the console. Docker picks free numbers for them, so
# that several clusters can run side by side. `cat deploy/compose-ports.env >> .env` gives them fixed ones.
#
# To change a token, delete or replace its file in ./secrets, and delete secrets/tokens.txt, which has the hashes. Then run
# `docker compose up -d`, which generates the missing files and copies them for the containers, and `docker compose restart`.
# To give another app a token, add a line to tokens.txt, and run `docker compose up -d`.
#
# Everything is published on this machine only, and nothing has a certificate. docker-compose 1.29 works, too.
# docs/operations/servers.md partitions a region, and deploys servers on several machines.

x-after-secrets: &after-secrets
  secrets: { condition: service_completed_successfully }

x-server: &server
  image: ${SERVER_IMAGE:-sojourn}
  # The images are built here. Their names are not ours on any registry.
  pull_policy: never
  restart: unless-stopped
  init: true
  # Longer than shutdownTimeout.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  depends_on: *after-secrets
  healthcheck:
    test: [CMD, node, /app/deploy/docker/health.mjs]
    interval: 5s
    # The shops wait for this check, so it must also pass on a machine that is short of CPU.
    timeout: 30s
    retries: 15

x-server-environment: &server-environment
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
  # Here an app is let in when the replica is ready, so that is what its health is. An orchestrator that kills what is unhealthy
  # should ask for /livez, as the image does by itself.
  HEALTH_URL: http://127.0.0.1:7402/readyz

x-shop: &shop
  image: ${SHOP_IMAGE:-sojourn-shop}
  pull_policy: never
  restart: unless-stopped
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  volumes: ["shop-secrets:/run/secrets:ro"]

x-shop-environment: &shop-environment
  SHOP_TOKEN_FILE: /run/secrets/shop_token
  SHOP_COOKIE_SECRET_FILE: /run/secrets/cookie_secret

services:
  # Runs once at each `up`: generates the missing files in ./secrets, and copies them to the volumes of the other services.
  secrets:
    image: ${NODE_IMAGE:-node:26-bookworm-slim}
    entrypoint: [sh, /deploy/compose-secrets.sh, /secrets, /volumes]
    user: root
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
    security_opt: ["no-new-privileges:true"]
    volumes:
      - ./deploy:/deploy:ro
      - ${SECRETS:-./secrets}:/secrets
      - server-secrets:/volumes/server
      - shop-secrets:/volumes/shop
      - prometheus-secrets:/volumes/prometheus
      - grafana-secrets:/volumes/grafana

  # The services of eu build the two images for all regions, so that each is built only once.
  server-eu:
    <<: *server
    build:
      context: .
      target: server
      args: { NODE_IMAGE: "${NODE_IMAGE:-node:26-bookworm-slim}" }
    environment:
      <<: *server-environment
      SOJOURN_REGION: eu
      SOJOURN_PEERS: us=ws://server-us:7400,ap=ws://server-ap:7400
      SOJOURN_ADMIN_PEERS: us=http://server-us:7402,ap=http://server-ap:7402
    volumes: ["eu-data:/var/lib/sojourn", "server-secrets:/run/secrets:ro"]
    ports: ["127.0.0.1:${CLIENTS_EU_PORT-}:7401", "127.0.0.1:${ADMIN_EU_PORT-}:7402"]
    networks: [eu, between]

  server-us:
    <<: *server
    environment:
      <<: *server-environment
      SOJOURN_REGION: us
      SOJOURN_PEERS: eu=ws://server-eu:7400,ap=ws://server-ap:7400
      SOJOURN_ADMIN_PEERS: eu=http://server-eu:7402,ap=http://server-ap:7402
    volumes: ["us-data:/var/lib/sojourn", "server-secrets:/run/secrets:ro"]
    ports: ["127.0.0.1:${CLIENTS_US_PORT-}:7401", "127.0.0.1:${ADMIN_US_PORT-}:7402"]
    networks: [us, between]

  server-ap:
    <<: *server
    environment:
      <<: *server-environment
      SOJOURN_REGION: ap
      SOJOURN_PEERS: eu=ws://server-eu:7400,us=ws://server-us:7400
      SOJOURN_ADMIN_PEERS: eu=http://server-eu:7402,us=http://server-us:7402
    volumes: ["ap-data:/var/lib/sojourn", "server-secrets:/run/secrets:ro"]
    ports: ["127.0.0.1:${CLIENTS_AP_PORT-}:7401", "127.0.0.1:${ADMIN_AP_PORT-}:7402"]
    networks: [ap, between]

  # Each shop asks the server of its region, and, while that one is away, the next.
  shop-eu:
    <<: *shop
    depends_on: { <<: *after-secrets, server-eu: { condition: service_healthy } }
    build:
      context: .
      target: shop
      args: { NODE_IMAGE: "${NODE_IMAGE:-node:26-bookworm-slim}" }
    environment:
      <<: *shop-environment
      SHOP_REGION: eu
      SHOP_SESSIONS: ws://server-eu:7401,ws://server-us:7401,ws://server-ap:7401
    ports: ["127.0.0.1:${SHOP_EU_PORT-3001}:3000"]
    networks: [eu, between]

  shop-us:
    <<: *shop
    depends_on: { <<: *after-secrets, server-us: { condition: service_healthy } }
    environment:
      <<: *shop-environment
      SHOP_REGION: us
      SHOP_SESSIONS: ws://server-us:7401,ws://server-eu:7401,ws://server-ap:7401
    ports: ["127.0.0.1:${SHOP_US_PORT-3002}:3000"]
    networks: [us, between]

  shop-ap:
    <<: *shop
    depends_on: { <<: *after-secrets, server-ap: { condition: service_healthy } }
    environment:
      <<: *shop-environment
      SHOP_REGION: ap
      SHOP_SESSIONS: ws://server-ap:7401,ws://server-us:7401,ws://server-eu:7401
    ports: ["127.0.0.1:${SHOP_AP_PORT-3003}:3000"]
    networks: [ap, between]

  balancer:
    profiles: [balancer]
    image: ${NGINX_IMAGE:-nginx:1.29-alpine}
    restart: unless-stopped
    environment:
      # The image writes its configuration from the template, with these in their places.
      SHOPS: server shop-eu:3000 max_fails=1 fail_timeout=5s; server shop-us:3000 max_fails=1 fail_timeout=5s; server shop-ap:3000 max_fails=1 fail_timeout=5s;
      ANY_PORT: "8080"
      STICKY_PORT: "8081"
    volumes: ["./deploy/nginx/shops.conf.template:/etc/nginx/templates/default.conf.template:ro"]
    ports: ["127.0.0.1:${ANY_PORT-8080}:8080", "127.0.0.1:${STICKY_PORT-8081}:8081"]
    networks: [eu, us, ap]

  prometheus:
    profiles: [observability]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.7.3}
    restart: unless-stopped
    command:
      [
        "--config.file=/etc/prometheus/prometheus.yml",
        "--storage.tsdb.path=/prometheus",
        "--storage.tsdb.retention.time=15d",
      ]
    volumes:
      - ./deploy/observability/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./deploy/observability/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus-data:/prometheus
      - prometheus-secrets:/run/secrets:ro
    depends_on: *after-secrets
    ports: ["127.0.0.1:${PROMETHEUS_PORT-9090}:9090"]
    networks: [eu, us, ap, observability]

  grafana:
    profiles: [observability]
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.3.0}
    restart: unless-stopped
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana_password
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/sojourn.json
    volumes:
      - ./deploy/observability/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./deploy/observability/grafana/dashboards:/etc/grafana/dashboards:ro
      - grafana-data:/var/lib/grafana
      - grafana-secrets:/run/secrets:ro
    depends_on: *after-secrets
    ports: ["127.0.0.1:${GRAFANA_PORT-3300}:3000"]
    networks: [observability]

networks:
  eu: {}
  us: {}
  ap: {}
  # Nothing is published from it, and nothing on it reaches further.
  between: { internal: true }
  observability: {}

volumes:
  eu-data: {}
  us-data: {}
  ap-data: {}
  prometheus-data: {}
  grafana-data: {}
  server-secrets: {}
  shop-secrets: {}
  prometheus-secrets: {}
  grafana-secrets: {}
