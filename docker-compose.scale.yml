# Two regions of three servers each. The servers of a region share a PostgreSQL database, and can be more or fewer at any time.
#
#   sh deploy/make-secrets.sh                                                  once: secrets of your own, in ./secrets
#   docker-compose -f docker-compose.scale.yml up --build -d                   shops at localhost:3001 and 3002
#   docker-compose -f docker-compose.scale.yml up -d --scale server-eu=5       two more servers for eu, which take their share
#   docker-compose -f docker-compose.scale.yml exec server-eu sh -c 'SOJOURN_TOKEN=$(cat /run/secrets/admin_token) sojourn status'
#
# Everything is published on this machine only, and nothing has a certificate.

x-database: &database
  image: ${POSTGRES_IMAGE:-postgres:17-alpine}
  restart: unless-stopped
  stop_grace_period: 60s
  secrets: [database_password]
  environment:
    POSTGRES_USER: sojourn
    POSTGRES_PASSWORD_FILE: /run/secrets/database_password
  healthcheck:
    test: [CMD, pg_isready, --username=sojourn]
    interval: 2s
    timeout: 5s
    retries: 30

x-server: &server
  image: ${SERVER_IMAGE:-sojourn}
  build:
    context: .
    target: server
    args: { NODE_IMAGE: "${NODE_IMAGE:-node:26-bookworm-slim}" }
  restart: unless-stopped
  init: true
  deploy: { replicas: 3 }
  # Longer than shutdownTimeout.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  secrets: [link_secret, tokens, admin_token, location]
  healthcheck:
    test: [CMD, node, /app/deploy/docker/health.mjs]
    interval: 2s
    timeout: 5s
    retries: 15

x-server-environment: &server-environment
  SOJOURN_LOCATION_FILE: /run/secrets/location
  SOJOURN_SECRET_FILE: /run/secrets/link_secret
  SOJOURN_TOKENS_FILE: /run/secrets/tokens
  SOJOURN_LINKS_HOST: 0.0.0.0
  SOJOURN_LINKS_PORT: "7400"
  SOJOURN_CLIENTS_HOST: 0.0.0.0
  SOJOURN_CLIENTS_PORT: "7401"
  HEALTH_URL: http://127.0.0.1:7402/readyz

x-shop: &shop
  image: ${SHOP_IMAGE:-sojourn-shop}
  build:
    context: .
    target: shop
    args: { NODE_IMAGE: "${NODE_IMAGE:-node:26-bookworm-slim}" }
  restart: unless-stopped
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  secrets: [shop_token, cookie_secret]

x-shop-environment: &shop-environment
  SHOP_TOKEN_FILE: /run/secrets/shop_token
  SHOP_COOKIE_SECRET_FILE: /run/secrets/cookie_secret

services:
  database-eu:
    <<: *database
    volumes: ["eu-database:/var/lib/postgresql/data"]
    networks: { eu: { aliases: [database] } }

  database-us:
    <<: *database
    volumes: ["us-database:/var/lib/postgresql/data"]
    networks: { us: { aliases: [database] } }

  # The name of a service is that of all its servers. Whichever is dialed passes the link on to the one that runs the shard.
  server-eu:
    <<: *server
    depends_on: { database-eu: { condition: service_healthy } }
    environment:
      <<: *server-environment
      SOJOURN_REGION: eu
      SOJOURN_PEERS: us=ws://server-us:7400
      SOJOURN_ADMIN_PEERS: us=http://server-us:7402
    networks: [eu, between]

  server-us:
    <<: *server
    depends_on: { database-us: { condition: service_healthy } }
    environment:
      <<: *server-environment
      SOJOURN_REGION: us
      SOJOURN_PEERS: eu=ws://server-eu:7400
      SOJOURN_ADMIN_PEERS: eu=http://server-eu:7402
    networks: [us, between]

  # Each shop asks the servers of its region, and, while they are all away, those of the other one.
  shop-eu:
    <<: *shop
    environment:
      <<: *shop-environment
      SHOP_REGION: eu
      SHOP_SESSIONS: ws://server-eu:7401,ws://server-us:7401
    ports: ["127.0.0.1:${SHOP_EU_PORT-3001}:3000"]
    networks: [eu, between]

  shop-us:
    <<: *shop
    environment:
      <<: *shop-environment
      SHOP_REGION: us
      SHOP_SESSIONS: ws://server-us:7401,ws://server-eu:7401
    ports: ["127.0.0.1:${SHOP_US_PORT-3002}:3000"]
    networks: [us, between]

networks:
  eu: {}
  us: {}
  # Nothing is published from it, and nothing on it reaches further.
  between: { internal: true }

volumes:
  eu-database: {}
  us-database: {}

secrets:
  link_secret: { file: "${SECRETS:-./secrets}/link_secret" }
  cookie_secret: { file: "${SECRETS:-./secrets}/cookie_secret" }
  shop_token: { file: "${SECRETS:-./secrets}/shop_token" }
  admin_token: { file: "${SECRETS:-./secrets}/admin_token" }
  tokens: { file: "${SECRETS:-./secrets}/tokens.txt" }
  database_password: { file: "${SECRETS:-./secrets}/database_password" }
  location: { file: "${SECRETS:-./secrets}/location" }
