# Functions for the scripts beside it, which start real services for tests. Not a service itself.
#
# SERVICES_DIR is the directory for data and logs. Set another one for each service that runs at the same time.
set -euo pipefail
service=$(basename "$0" .sh)
dir=${SERVICES_DIR:-${TMPDIR:-/tmp}/sojourn-services-$(id -u)}/$service
export LC_ALL=C

fail() {
  echo "$service: $*" >&2
  exit 1
}

# install_packages <missing thing> <package>…: installs Debian's packages, in CI or with INSTALL=1 only.
install_packages() {
  local missing=$1
  shift
  [[ -n ${CI:-}${INSTALL:-} ]] || fail "$missing is missing. Install $*, or set INSTALL=1"
  local as_root=()
  [[ $(id -u) == 0 ]] || as_root=(sudo -n)
  {
    "${as_root[@]}" apt-get update -qq
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=600 install -qq -y --no-install-recommends "$@"
  } >"$dir/install.log" 2>&1 || fail "apt-get could not install $*. See $dir/install.log"
}

# need <command> <package>…: finds a command, or installs the packages that have it.
need() {
  if command -v "$1" >/dev/null; then return; fi
  install_packages "$@"
  command -v "$1" >/dev/null || fail "$1 is missing, although ${*:2} is installed"
}

# A port that nobody listens on.
free_port() {
  node --eval 'const s = require("net").createServer().listen(0, "127.0.0.1", () => { console.log(s.address().port); s.close() })'
}

# Programs that do not come from Debian are kept here between runs.
programs=${SERVICES_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/sojourn-services}
may_install() { [[ -n ${CI:-}${INSTALL:-} ]] || fail "$1 is missing. Set INSTALL=1"; }

# need_conda <command> <package>: like `need`, for a package of conda-forge.
need_conda() {
  PATH=$PATH:$programs/$2/bin
  if command -v "$1" >/dev/null; then return; fi
  may_install "$1"
  command -v micromamba >/dev/null || fail "$1 is missing. Install it, or micromamba"
  micromamba create --yes --quiet --prefix "$programs/$2" --channel conda-forge "$2" >"$dir/install.log" 2>&1 ||
    fail "micromamba could not install $2. See $dir/install.log"
}

# need_jars <group> <artifact> <version>: fetches a Java library with its dependencies, and sets $jars to their folder.
need_jars() {
  need javac default-jdk-headless
  jars=$programs/$2-$3
  if [[ -d $jars ]]; then return; fi
  need mvn maven
  cat >"$dir/pom.xml" <<END
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>sojourn</groupId><artifactId>$service</artifactId><version>1</version>
  <dependencies><dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version></dependency></dependencies>
</project>
END
  local copy=(mvn --quiet --batch-mode --file "$dir/pom.xml" -DincludeScope=runtime -DoutputDirectory="$jars.$$"
    org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies)
  if ! "${copy[@]}" --offline >>"$dir/install.log" 2>&1; then
    may_install "$2"
    "${copy[@]}" >>"$dir/install.log" 2>&1 || fail "Maven could not fetch $2. See $dir/install.log"
  fi
  # Another test may have been faster.
  mv -T "$jars.$$" "$jars" 2>/dev/null || rm -r "$jars.$$"
}

# A service has one or more nodes: processes with a name, whose data are in $dir/data/<name>.

# port_of <name>: the same port after each restart. It is below the range that the system gives to other connections,
# which could take it while the node is down. SERVICES_PORTS sets another range.
port_of() {
  local port range=${SERVICES_PORTS:-10000-31999}
  until [[ -f $dir/$1.port ]]; do
    port=$((${range%-*} + SRANDOM % (${range#*-} - ${range%-*} + 1)))
    is_listening "$port" || grep -qsx "$port" "$dir"/*.port || echo "$port" >"$dir/$1.port"
  done
  cat "$dir/$1.port"
}
is_listening() { grep -qsE ":$(printf %04X "$1") 0+:0000 0A" /proc/net/tcp /proc/net/tcp6; }

# hosts_of <node>…: their addresses, with commas.
hosts_of() {
  local node
  for node in "$@"; do echo "127.0.0.1:$(port_of "$node")"; done | paste -sd,
}

# start_time_of <pid>: in clock ticks since boot. Fails if the process has ended.
start_time_of() {
  local stat fields
  read -r stat 2>/dev/null <"/proc/$1/stat" || return 1
  read -ra fields <<<"${stat##*) }"
  [[ ${fields[0]} != [ZX] ]] && echo "${fields[19]}"
}

# The id of a process may be used again, so its start time must fit, too.
# Its working directory would not do: Java leaves it for a moment while it starts.
is_up() {
  local started
  [[ -f $dir/$1.pid ]] && started=$(start_time_of "$(<"$dir/$1.pid")") && [[ $started == "$(<"$dir/$1.started")" ]]
}

# start_node <node> <command>…: unless it is running.
start_node() {
  if is_up "$1"; then return; fi
  mkdir -p "$dir/data/$1"
  (
    cd "$dir/data/$1"
    : >"$dir/$1.log"
    setsid "${@:2}" >>"$dir/$1.log" 2>&1 </dev/null &
    start_time_of $! >"$dir/$1.started" || true
    echo $! >"$dir/$1.pid"
  )
}

# await_node <node> <command>…: repeats the command until it succeeds.
await_node() {
  local end=$((SECONDS + 280))
  until "${@:2}" >>"$dir/commands.log" 2>&1; do
    is_up "$1" && ((SECONDS < end)) || fail "node $1 did not start: $(tail -n 5 "$dir/$1.log")"
    sleep 0.1
  done
}

# kill_nodes [node]…: ends them without notice; all by default.
kill_nodes() {
  local node names=${*:-$(ls "$dir/data" 2>/dev/null)}
  for node in $names; do
    is_up "$node" || continue
    kill -KILL "$(<"$dir/$node.pid")"
    while is_up "$node" || is_listening "$(port_of "$node")"; do sleep 0.05; done
  done
}

# Runs a command of a script that defines the functions `check` and `start`, and perhaps `victim`:
#
#   check            fails if the server is not installed
#   start [setting]… starts the nodes that are not running, with their previous data and settings, and prints the URL
#   crash            kills the node that `victim` prints, or all. The data stay
#   save, restore    keep a copy of the data, and go back to it. Both restart the nodes
#   stop             ends the nodes and removes their files
run_nodes() {
  mkdir -p "$dir"
  case ${1:-} in
    check) check ;;
    start)
      check
      [[ -f $dir/settings ]] || for setting in "${@:2}"; do echo "$setting"; done >"$dir/settings"
      mapfile -t settings <"$dir/settings"
      start "${settings[@]}"
      ;;
    crash)
      check
      kill_nodes $(if declare -F victim >/dev/null; then victim; fi)
      ;;
    save)
      kill_nodes
      cp -a --sparse=always "$dir/data" "$dir/saved"
      run_nodes start
      ;;
    restore)
      kill_nodes
      rm -r "$dir/data"
      mv "$dir/saved" "$dir/data"
      run_nodes start
      ;;
    stop)
      kill_nodes
      rm -rf "$dir"
      ;;
    *) fail 'use check, start, crash, save, restore or stop' ;;
  esac
}
