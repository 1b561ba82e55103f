#!/usr/bin/env bash
# run_suite.sh "KIND..." CTEST-OPTION...: ctest beside servers of these kinds, for tools/test. Fails also for what ctest
# lets pass: a sanitizer's report of a process whose end no test looks at, and in CI a skipped test.
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
scratch=$(mktemp -d /tmp/waybill-suite.XXXXXX)
trap 'rm -rf "$scratch"' EXIT
chmod 711 "$scratch" # Some tests run a program as another user.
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
"$here/with_servers.sh" "$1" ctest --output-on-failure --no-tests=error -j "$((2 * $(nproc)))" \
  --output-junit "$scratch/report.xml" --test-output-truncation middle "${@:2}" | tee "$scratch/output" || status=$?

# Once more, since thousands of tests may have passed after the failure.
if [ "$status" != 0 ] && [ -e "$scratch/report.xml" ]; then
  python3 -B "$here/failed_tests.py" "$scratch/report.xml"
fi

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
awk '/ tests failed out of [0-9]+$/ { failed = $4; all = $NF } / \((Skipped|Disabled)\)$/ { ++skipped }
  END { if (all) printf "\n%d passed, %d failed, %d skipped\n", all - failed - skipped, failed, skipped }' \
  "$scratch/output"
(exit "$status")
