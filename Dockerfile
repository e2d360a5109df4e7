# Three images: `server` (the replica of a region, and the command line), `shop` (the demo app that is its client),
# and `app` (the app of docs/operations/databases.md, which needs no server).
#
#   docker build -t sojourn .                    the server
#   docker build -t sojourn-shop --target shop .
#   docker build -t sojourn-app --target app .
ARG NODE_IMAGE=node:26-bookworm-slim

# The manifests alone: the libraries are fetched anew only when one of these changes.
FROM ${NODE_IMAGE} AS manifests
WORKDIR /build
COPY package.json package-lock.json ./
COPY packages packages
COPY demo demo
RUN find packages demo -type f ! -name package.json -delete

# What all are built of.
FROM ${NODE_IMAGE} AS build
WORKDIR /build
ENV npm_config_update_notifier=false npm_config_fund=false npm_config_audit=false
COPY --from=manifests /build ./
RUN npm ci
COPY tsconfig.base.json ./
COPY packages packages
COPY demo demo
COPY tools/release tools/release
# The demo page links to the manual, whose site is made of these files.
COPY README.md ARCHITECTURE.md SPEC.md CHANGELOG.md docker-compose.yml docker-compose.scale.yml ./
COPY bench/README.md bench/
COPY deploy/observability/alerts.yml deploy/observability/
COPY docs docs
# The commit that `sojourn --version` names: docker build --build-arg SOJOURN_COMMIT=$(git rev-parse HEAD) .
ARG SOJOURN_COMMIT
RUN node tools/release/build.mjs packages/cli demo

# What the server needs to run, and nothing else: its own libraries, without LevelDB for other systems.
FROM build AS server-files
# With --workspace, npm ci keeps what is installed.
RUN rm -r node_modules && npm ci --omit=dev --workspace @sojourn/cli --include-workspace-root=false \
 && mkdir /app && cp -r package.json node_modules /app/ \
 && for name in core wire net store replica client gateway region engines events identity middleware console protocols server cli; do \
      mkdir -p /app/packages/$name && cp -r packages/$name/package.json packages/$name/dist /app/packages/$name/; \
    done \
 && cp -r packages/cli/bin /app/packages/cli/
COPY deploy/docker /app/deploy/docker
RUN sh /app/deploy/docker/trim.sh /app

FROM build AS shop-files
RUN rm -r node_modules && npm ci --omit=dev --workspace @sojourn/demo --include-workspace-root=false \
 && mkdir /app && cp -r package.json node_modules /app/ \
 && for name in core wire net store replica console middleware identity client; do \
      mkdir -p /app/packages/$name && cp -r packages/$name/package.json packages/$name/dist /app/packages/$name/; \
    done \
 && mkdir /app/demo && cp -r demo/package.json demo/dist /app/demo/
COPY deploy/docker /app/deploy/docker
RUN sh /app/deploy/docker/trim.sh /app

FROM ${NODE_IMAGE} AS shop
ENV NODE_ENV=production SHOP_HOST=0.0.0.0 SHOP_PORT=3000 HEALTH_URL=http://127.0.0.1:3000/healthz
COPY --from=shop-files /app /app
WORKDIR /app
USER node
EXPOSE 3000
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["node", "/app/deploy/docker/health.mjs"]
ENTRYPOINT ["node", "/app/demo/dist/remote.js"]

FROM ${NODE_IMAGE} AS server
ENV NODE_ENV=production SOJOURN_DATA=/var/lib/sojourn SOJOURN_ADMIN_HOST=0.0.0.0 SOJOURN_ADMIN_PORT=7402
COPY --from=server-files /app /app
RUN ln -s /app/packages/cli/bin/sojourn.js /usr/local/bin/sojourn \
 && install -d -o node -g node -m 700 /var/lib/sojourn
WORKDIR /var/lib/sojourn
USER node
VOLUME /var/lib/sojourn
# Peers, clients, admin.
EXPOSE 7400 7401 7402
# Checks liveness, not readiness: a server that is killed while it catches up would never become ready.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["node", "/app/deploy/docker/health.mjs"]
ENTRYPOINT ["sojourn"]
CMD ["serve"]

# Installs the package as the README does. The example's manifest names the tarball in its folder.
FROM build AS app-files
COPY examples/production/package.json examples/production/app.js /app/
RUN npm pack --silent --pack-destination /app && cd /app && npm install && rm sojourn-*.tgz

FROM ${NODE_IMAGE} AS app
ENV NODE_ENV=production
COPY --from=app-files /app /app
WORKDIR /app
USER node
EXPOSE 3000
# Not `npm start`, which would not pass SIGTERM on.
CMD ["node", "app.js"]

# `docker build .` makes the last stage. The server's own stage is above the app's, because the classic builder runs every
# stage before its target, and a cluster needs no app.
FROM server
