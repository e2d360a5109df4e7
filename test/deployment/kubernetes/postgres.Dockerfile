# A database for the tests, on the base image of the others. It keeps nothing, and trusts every client.
ARG NODE_IMAGE=node:26-bookworm-slim
FROM ${NODE_IMAGE}
RUN apt-get update -qq && apt-get install -qq -y --no-install-recommends postgresql >/dev/null \
 && ln -s /usr/lib/postgresql/*/bin/initdb /usr/lib/postgresql/*/bin/postgres /usr/local/bin/
USER postgres
RUN initdb --pgdata /tmp/data --auth trust >/dev/null && echo 'host all all all trust' >>/tmp/data/pg_hba.conf
CMD ["postgres", "-D", "/tmp/data", "-h", "*"]
