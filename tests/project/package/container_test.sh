#!/usr/bin/env bash
# Makes the files of the container image from a build, and runs them in namespaces as the Dockerfile's last stage says:
# read-only, without capabilities, as process 1. Takes root or sudo.
#   container_test.sh BUILD-FOLDER
set -euo pipefail
as_root=()
[ "$(id -u)" = 0 ] || as_root=(sudo -n)
if [ $$ != 1 ]; then
  folder=$(mktemp -d)
  trap 'rmdir "$folder"' EXIT
  "${as_root[@]}" unshare --mount-proc --net --pid --kill-child "$0" "$(realpath "$1")" "$folder"
  exit
fi

here=$(dirname "$(realpath "$0")")
recipe=$here/../../../tools/packaging/container
# shellcheck source=tests/project/package/common.sh
. "$here/common.sh"
mount -t tmpfs none "$2"
cd "$2"
ip link set lo up

# The words of an instruction.
said() { sed -n "/^FROM scratch/,\$s/^$1 //p" "$recipe/Dockerfile" | sed 's/.* CMD //' | tr -d '[]",'; }
read -ra environment <<<"$(said ENV)"
volume=root$(said VOLUME)
inside=(setpriv --no-new-privs chroot --userspec="$(said USER)" root /bin/sh -c "cd $(said WORKDIR) && exec \"\$@\"" sh)

"$recipe/make-root" "$1" root
du -sh root
cp -a /dev/{null,urandom} root/dev
mount --bind -o ro root root
mount --bind "$volume" "$volume"
mount -o remount,bind,rw "$volume"

# As `docker run -d`, `docker exec` and `docker stop`.
run() {
  unshare --pid --kill-child --mount-proc=root/proc \
    "${inside[@]}" env -i "${environment[@]}" "$(said ENTRYPOINT)" "$@" &
  container=$!
  process=$(eventually pgrep -x -P $container waybill)
}
execute() { nsenter --target "$process" --pid --mount --wdns="$PWD" "${inside[@]}" env -i "${environment[@]}" "$@"; }
stop() { kill "$process" && wait $container; }
is_healthy() { execute "$(said HEALTHCHECK)"; }
has_no_children() { ! pgrep -P "$process"; }

# A relay, set up by variables alone, whose program leaves an orphan.
printf '#!/bin/sh\nsleep 0.2 >/dev/null 2>&1 &\ncat >>delivered\n' | install /dev/stdin "$volume/handle"
environment+=(WAYBILL_STORE=sqlite:events.db WAYBILL_CREATE_TABLES=true WAYBILL_TO=exec:./handle)
run "$(said CMD)"
eventually is_healthy
[ "$(execute stat -c %U /proc/1)" = nobody ]
event E1 | iconv -t UTF-16 | execute waybill put
eventually grep -s '"id":"E1"' "$volume/delivered"
eventually has_no_children
if execute env WAYBILL_RELAY_LISTEN=8081 "$(said HEALTHCHECK)"; then exit 1; fi
diff <(execute waybill urls) <("$1/bin/waybill" urls)
stop

# `serve` on the same volume, with TLS and on another port. A full store makes it unhealthy.
openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -keyout "$volume/key" -out "$volume/pem" 2>/dev/null
echo 'ingest shop token-of-the-container-test' | install -m 600 /dev/stdin "$volume/tokens"
chown "$(said USER)" "$volume"/{key,tokens}
environment+=(WAYBILL_TOKENS=tokens WAYBILL_CERTIFICATE=pem WAYBILL_KEY=key)
run serve --listen=0.0.0.0:8443 --store 'sqlite:events.db?max_events=1'
eventually is_healthy
execute waybill show E1 | grep succeeded
for number in E2 E3; do
  execute curl -sS --cacert pem --oauth2-bearer token-of-the-container-test --json "$(event $number)" \
    https://localhost:8443/api/v1/events
done
if is_healthy; then exit 1; fi
stop
echo "the image delivers, serves, reaps and tells its health"
