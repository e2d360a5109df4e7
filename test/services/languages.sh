#!/usr/bin/env bash
# The languages and libraries of the apps in test/services/protocols/apps.
#
#   languages.sh check [language]        fails if it is not installed; without a language, checks all
#   languages.sh run language [arg…]     becomes the language's interpreter, or its compiled app
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
mkdir -p "$dir"
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
LANGUAGES=(node php python ruby go java)

if [[ $* == check ]]; then
  for language in "${LANGUAGES[@]}"; do "$0" check "$language" || missing=1; done
  exit "${missing:-0}"
fi
[[ ${1:-} =~ ^(check|run)$ && " ${LANGUAGES[*]} " == *" ${2:-} "* ]] || fail "use check or run, with one of: ${LANGUAGES[*]}"
language=$2
cd "$here/protocols/apps/$language"
# A changed app is built again.
built=$programs/languages/$language-$(cat ./* | cksum | cut -d' ' -f1)

# once <command>…: fetches and builds, in CI or with INSTALL=1 only.
once() {
  if [[ -f $built/done ]]; then return; fi
  [[ -n ${CI:-}${INSTALL:-} ]] || fail "the libraries for $language have not been fetched. Set INSTALL=1"
  mkdir -p "$built"
  "$@" >"$dir/$language.log" 2>&1 || fail "the app for $language could not be built. See $dir/$language.log"
  touch "$built/done"
}

# libraries <test> <package>…: like `need`, for packages without a command of their own.
libraries() {
  local works=$1
  shift
  "$works" 2>/dev/null || (need "libraries for $language" "$@") 2>/dev/null || "$works" 2>/dev/null ||
    fail "the libraries for $language are missing. Install $*, or set INSTALL=1"
}

has_php() { php -r 'require "Illuminate/autoload.php"; exit(extension_loaded("redis") && extension_loaded("memcached") ? 0 : 1);' >/dev/null; }
has_ruby() { ruby -r rack -r rack/handler/webrick -r rack/session/redis -r rack/session/dalli -r rails -e ''; }
build_java() {
  mvn --quiet --batch-mode org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies \
    -DincludeScope=runtime -DoutputDirectory="$built" && javac -proc:none -cp "$built/*" -d "$built" App.java
}

case $1-$language in
  check-node) ;;
  check-php) libraries has_php php-cli php-redis php-memcached php-laravel-framework ;;
  check-ruby) libraries has_ruby ruby ruby-redis-rack ruby-webrick ruby-dalli ruby-connection-pool ruby-railties ;;
  check-python) need pip3 python3-pip && once python3 -m pip install --target "$built" -r requirements.txt ;;
  check-go) need go golang-go && once env CGO_ENABLED=0 go build -buildvcs=false -o "$built/app" . ;;
  check-java) need javac default-jdk-headless && need mvn maven && once build_java ;;
  run-python) PYTHONPATH=$built exec python3 -u "${@:3}" ;;
  run-go) exec "$built/app" ;;
  run-java) exec java -Xmx192m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="$dir" -cp "$built:$built/*" app.App ;;
  run-*) exec "$language" "${@:3}" ;;
esac
