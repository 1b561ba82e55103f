#!/usr/bin/env bash
# Makes the Debian packages of a build, installs, uses and removes them. On a copy of this machine's files that is gone
# afterwards: an overlay, which takes root or sudo.
#   package_test.sh BUILD-FOLDER
set -euo pipefail

build=$(realpath "$1")
folder=$(mktemp -d)
as_root=()
[ "$(id -u)" = 0 ] || as_root=(sudo -n)
trap '"${as_root[@]}" rm -rf "$folder"' EXIT

(cd "$folder" && cpack --config "$build/CPackConfig.cmake" -G DEB -D CPACK_DEBIAN_COMPRESSION_TYPE=zstd \
  -B "$folder/packages")

cat >"$folder/inside" <<'INSIDE'
set -euo pipefail
folder=$1
mount -t tmpfs none /mnt
mkdir /mnt/changes /mnt/work /mnt/root
mount -t overlay overlay -o lowerdir=/,upperdir=/mnt/changes,workdir=/mnt/work /mnt/root
for name in proc dev; do mount --rbind "/$name" "/mnt/root/$name"; done
exec chroot /mnt/root bash -euo pipefail -c "$(cat "$folder/trial")" trial "$folder"
INSIDE

cat >"$folder/trial" <<'TRIAL'
dpkg --install "$1"/packages/*.deb
cd "$(mktemp -d)"
waybill init --store sqlite:events.db --quiet
echo '{"event_no": "E1", "aggregate_type": "ORDER", "aggregate_id": "1", "event_type": "PAID", "event_payload": {}}' |
  waybill put --store sqlite:events.db --quiet
waybill relay --store sqlite:events.db --to stdout: --drain --quiet | grep '"id":"E1"'
getent passwd waybill
find /usr/lib/cmake/waybill /usr/include/waybill -name '*.cmake' -o -name relay.hpp | grep -c .
man waybill | grep -A1 -e '--dead-head'
systemd-analyze verify /usr/lib/systemd/system/waybill-{relay,serve}@.service

dpkg --purge libwaybill-dev waybill
left=$(find /usr /etc -name '*waybill*' -not -path '/usr/share/doc/*')
[ -z "$left" ] || { echo "left behind: $left" && exit 1; }
TRIAL

"${as_root[@]}" unshare --mount --propagation private bash "$folder/inside" "$folder"
echo "installed, used and removed"
