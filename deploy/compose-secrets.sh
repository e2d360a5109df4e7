#!/bin/sh
# The service `secrets` of docker-compose.yml. It generates the missing files in ./secrets, and copies them to one volume
# for each kind of service, so that a shop, for example, never has the admin token.
#
# Compose's own `secrets:` cannot do this, because it needs the files before it starts any container.
set -eu
directory=$1
volumes=$2

# Docker creates a missing ./secrets as root. It goes to the owner of the clone, who must be able to read and delete it.
if [ -z "$(ls -A "$directory")" ]; then owner=$(stat -c %u:%g "$0"); else owner=$(stat -c %u:%g "$directory"); fi
sh "$(dirname "$0")/make-secrets.sh" "$directory"
chown -R --from=0 "$owner" "$directory" || echo 'The secrets keep their present owner.'

# Replaces a file in one step, because a running server may be reading it.
copy() {
  install -D -m 444 "$directory/$1" "$volumes/$2.new"
  mv -f "$volumes/$2.new" "$volumes/$2"
}
copy link_secret server/link_secret
copy tokens.txt server/tokens
copy admin_token server/admin_token
copy shop_token shop/shop_token
copy cookie_secret shop/cookie_secret
copy metrics_token prometheus/metrics_token
copy grafana_password grafana/grafana_password
