#!/bin/sh
# bin/waybill of the npm package. It becomes this platform's program, so signals and exit statuses need no forwarding.
# `command -p` finds the system's tools whatever the PATH is.
system=$(command -p uname -sm)
case "$system" in
  "Linux x86_64") platform=linux-amd64 ;;
  "Linux aarch64") platform=linux-arm64 ;;
  *) platform=other ;;
esac
own=$(command -p readlink -f -- "$0")
program=${own%/bin/waybill}/$platform/bin/waybill
[ ! -e "$program" ] || exec "$program" "$@"

# npm puts this script first on the PATH, where it must not hide a program that the user has installed.
# Copies of this script and package managers' wrappers for it are skipped: they contain the text waybill-bin/.
set -f
IFS=:
for folder in $PATH; do
  program=$folder/waybill
  if [ -f "$program" ] && [ -x "$program" ] && ! command -p grep -q -e waybill-bin/ -- "$program"; then
    exec "$program" "$@"
  fi
done
echo "waybill: the package waybill-bin has no program for $system; run the relay in a container," \
  "as docs/start/install.md#other-platforms describes" >&2
exit 127
