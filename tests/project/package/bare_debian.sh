#!/usr/bin/env bash
# The manual's three commands on a bare Debian 12, then a power cut after which MariaDB starts last. Takes root, a
# Debian mirror (WAYBILL_DEBIAN_MIRROR) and some minutes, so it is no part of the suite.
#   bare_debian.sh WAYBILL.deb [FOLDER]     FOLDER keeps the bare system for the next run
set -euo pipefail

package=$(realpath "${1:?usage: bare_debian.sh WAYBILL.deb [FOLDER]}")
here=$(dirname "$(realpath "$0")")
folder=$(mktemp -d)
trap 'rm -rf --one-file-system "$folder"' EXIT
base=$(realpath -m "${2:-$folder/debian}")

[ -e "$base/lib/systemd/systemd" ] || unshare --mount --pid --fork debootstrap --force-check-gpg --variant=minbase \
  --include=systemd-sysv bookworm "$base" ${WAYBILL_DEBIAN_MIRROR:+"$WAYBILL_DEBIAN_MIRROR"}

# The machine has no network: what apt will want there is downloaded now, and not installed.
printf '%s\n' 'APT::Install-Recommends "false";' 'APT::Get::Assume-Yes "true";' >"$base/etc/apt/apt.conf.d/trial"
cp "$package" "$base/tmp/waybill.deb"
chroot "$base" sh -c 'apt-get -q update && apt-get -q install --download-only /tmp/waybill.deb mariadb-server'

mkdir "$folder/trial"
cp "$package" "$folder/trial/waybill_trial.deb"
cp "$here/bare_steps.sh" "$folder/trial/steps.sh"
cp "$here/common.sh" "$here/../../../docs/operating/service.md" "$folder/trial"
"$here/machine.sh" "$folder/trial" "$base"
echo "a bare Debian delivers, also after a power cut with the database last"
