#!/usr/bin/env bash
# Makes the Debian packages of a build, installs, uses and removes them. On a copy of this machine's files that is gone
# afterwards: an overlay, which takes root or sudo.
#   package_test.sh BUILD-FOLDER
set -euo pipefail

build=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
folder=$(mktemp -d)
as_root=()
[ "$(id -u)" = 0 ] || as_root=(sudo -n)
trap '"${as_root[@]}" rm -rf "$folder"' EXIT

(cd "$folder" && cpack --config "$build/CPackConfig.cmake" -G DEB -D CPACK_DEBIAN_COMPRESSION_TYPE=zstd \
  -B "$folder/packages")
mkdir "$folder/trial"
cp "$folder"/packages/*.deb "$here"/{steps.sh,common.sh,../../../docs/operating/service.md} "$folder/trial"

"${as_root[@]}" "$here/machine.sh" "$folder/trial"
echo "installed, used and removed"
