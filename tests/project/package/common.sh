# shellcheck shell=bash
# For the scripts of this folder.

eventually() {
  for _ in $(seq 300); do
    if "$@"; then return; fi
    sleep 0.3
  done
  return 1
}

# One for each number.
event() {
  printf '{"event_no":"%s","aggregate_type":"ORDER","aggregate_id":"1","event_type":"PAID","event_payload":{}}\n' "$@"
}

# The commands under that heading of service.md.
manual() {
  awk -v heading="## $1" '/^## / { wanted = $0 == heading } /^```/ { inside = !inside; next } wanted && inside' \
    service.md | grep .
}
