#!/usr/bin/env bash
# Usage: test.sh SUBSCRIBER WAYBILL
# The subscriber gets each event of its topics once, also those that were published while it was stopped.
set -euo pipefail
subscriber=$1 waybill=$2
folder=$(mktemp -d /tmp/subscriber-XXXXXX) # A socket's path must be short.
trap 'jobs -p | xargs -r kill; wait; rm -rf "$folder"' EXIT
cd "$folder"
export WAYBILL_STORE=sqlite:shop.db

# NUMBER TOPIC
publish() {
  local fields='"aggregate_type":"ORDER","aggregate_id":"7","event_type":"CHANGED","event_payload":{}'
  echo "{\"event_no\":\"$1\",\"topic\":\"$2\",$fields}" | "$waybill" put
  until [[ $("$waybill" list --status succeeded) == *"$1"* ]]; do sleep 0.1; done
}

# NUMBER
receive_until() {
  "$subscriber" "zmq+pub+ipc://$folder/pub" state order. >>received &
  until grep -qs "$1" received; do
    kill -0 $!
    sleep 0.1
  done
  kill $!
  wait $!
}

"$waybill" init
"$waybill" relay --to "zmq+pub+ipc://$folder/pub?socket_mode=0660" &
publish E1 order.placed
receive_until E1
publish E2 stock.taken
publish E3 order.paid
receive_until E3
diff received <(printf '%s {}\n' E1 E3)
