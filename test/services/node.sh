#!/usr/bin/env bash
# Other versions of Node.js, from npm's packages of the official builds.
#
#   node.sh path <major>   prints a folder for the PATH. Installs that version first, in CI or with INSTALL=1
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[[ ${1:-} == path && -n ${2:-} ]] || fail 'use path <major>'
if [[ $(node --version) == "v$2."* ]]; then
  dirname "$(command -v node)"
  exit
fi
package=$(node --print '`node-${process.platform === "darwin" ? "bin-darwin" : "linux"}-${process.arch}`')
need_npm "$package" "$2"
echo "$unpacked/bin"
