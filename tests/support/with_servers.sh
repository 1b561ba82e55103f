#!/usr/bin/env bash
# with_servers.sh "KIND..." COMMAND...: runs the command beside the servers that tests share, and stops them afterwards,
# as well as those that killed tests have left.
set -euo pipefail

tools=$(dirname "${BASH_SOURCE[0]}")/../../tools
mysql_server=$tools/mysql-server
postgres_server=$tools/postgres-server
read -ra kinds <<<"$1"
scratch=$(mktemp -d /tmp/waybill-test.XXXXXX)  # short: a socket's path may have 107 bytes
export WAYBILL_TEST_SERVERS=$scratch/private   # of the tests that stop, kill and fill theirs
export WAYBILL_TEST_PREPARED=$scratch/prepared # see prepared.hpp
mkdir "$WAYBILL_TEST_PREPARED"

clean_up() {
  for folder in "$scratch"/* "$WAYBILL_TEST_SERVERS"/*/*; do
    [ -e "$folder/pid" ] || continue
    if [ "${folder##*/}" = broker ]; then
      "$tools/broker-server" kill "$folder" || true
    elif grep -qsxE 'postgres|pgbouncer' "$folder/kind"; then
      "$postgres_server" kill "$folder" || true
    else
      "$mysql_server" stop "$folder" || true
    fi
  done
  rm -rf "$scratch"
}
trap clean_up EXIT

# Some tests run a program as another user, and root's PostgreSQL runs as one.
chmod 711 "$scratch"

# These servers are never killed, and the machine is not expected to lose power, so they need not wait for a sync.
for kind in "${kinds[@]}"; do
  if [ "$kind" = postgres ]; then
    [ -z "${WAYBILL_TEST_POSTGRES:-}" ] || continue
    url=$("$postgres_server" start "$scratch/$kind" -- --fsync=off --full-page-writes=off)
    export WAYBILL_TEST_POSTGRES=$url
    continue
  fi
  url=$("$mysql_server" start "$kind" "$scratch/$kind" -- \
    --innodb-flush-log-at-trx-commit=2 --innodb-flush-method=nosync --innodb-doublewrite=0 --performance-schema=OFF \
    --innodb-file-per-table=0)
  export WAYBILL_TEST_MYSQL="${WAYBILL_TEST_MYSQL:-} $url"
done

# Tests and the manual run psql and pg_dump, which tools/postgres-server keeps outside PATH.
[ -z "${WAYBILL_TEST_POSTGRES:-}" ] || PATH=$("$postgres_server" bindir):$PATH

# No test meets a public authority, and reading them all takes a client of MySQL longer than the rest of its work.
export SSL_CERT_FILE=/dev/null

"${@:2}"
