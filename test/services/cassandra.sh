#!/usr/bin/env bash
# Apache Cassandra from Maven, and its driver from npm, for `npm run bench -- --only peers`, which starts the nodes.
# The only command is `check`. It prints the folder of the jars, and then that of the driver.
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[[ ${1:-} == check ]] || fail 'use check'
mkdir -p "$dir"

need java openjdk-17-jdk-headless
[[ $(java -version 2>&1) == *'version "17'* ]] || fail 'Cassandra 5 needs Java 17. Put it first on the PATH'
need_jars org.apache.cassandra cassandra-all 5.0.9

version=4.10.0
driver=$programs/cassandra-driver-$version
if [[ ! -d $driver ]]; then
  may_install "cassandra-driver@$version"
  npm install --prefix "$driver.$$" --ignore-scripts --no-audit "cassandra-driver@$version" >>"$dir/install.log" 2>&1 ||
    fail "npm could not fetch cassandra-driver. See $dir/install.log"
  # Another run may have been faster.
  mv -T "$driver.$$" "$driver" 2>/dev/null || rm -r "$driver.$$"
fi

echo "$jars"
echo "$driver/node_modules/cassandra-driver"
