#!/usr/bin/env bash
# run_suite.sh "KIND..." CTEST-OPTION...: ctest beside servers of these kinds, for tools/test. Fails also for what ctest
# lets pass: a sanitizer's report of a process whose end no test looks at, and in CI a skipped test.
set -euo pipefail

tools=$(dirname "${BASH_SOURCE[0]}")/../../tools
mysql_server=$tools/mysql-server
postgres_server=$tools/postgres-server
read -ra kinds <<<"$1"
scratch=$(mktemp -d /tmp/waybill-test.XXXXXX) # short: a socket's path may have 107 bytes
export WAYBILL_TEST_SERVERS=$scratch/private  # of the tests that stop, kill and fill theirs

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

# These are never killed, and the machine is not expected to lose its power: what asks for a sync need not wait for it.
for kind in "${kinds[@]}"; do
  if [ "$kind" = postgres ]; then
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

mkdir -m 1777 "$scratch/reports"
for options in ASAN_OPTIONS UBSAN_OPTIONS TSAN_OPTIONS; do
  export "$options=${!options:-}:log_path=$scratch/reports/report:log_exe_name=1"
done

if [ -n "${CI:-}" ]; then
  export WAYBILL_TEST_SEED=${WAYBILL_TEST_SEED:-1}
  export RC_PARAMS="seed=$WAYBILL_TEST_SEED ${RC_PARAMS:-}"
fi

status=0
# Most tests wait for a clock or a server, not for a processor: two for each.
ctest --output-on-failure --no-tests=error -j "$((2 * $(nproc)))" "${@:2}" | tee "$scratch/output" || status=$?

if [ -n "${CI:-}" ] && grep -E ' \((Skipped|Disabled)\)$' "$scratch/output"; then
  echo "FAILED: in CI every test must run"
  status=1
fi
# A process that is killed during its search for leaks leaves a remark, which is no report.
while read -r report; do
  cat "$report"
  echo "FAILED: a sanitizer has reported the above of ${report##*/report.}"
  status=1
done < <(grep -rlE 'Sanitizer:|runtime error' "$scratch/reports")
(exit "$status")
