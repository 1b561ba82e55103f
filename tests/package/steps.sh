#!/usr/bin/env bash
# What an administrator does with the packages. Only for the machine of machine.sh.
#   steps.sh STEP
set -euxo pipefail
cd /trial

config=/etc/waybill/orders.toml

eventually() {
  for _ in $(seq 300); do
    if "$@"; then return; fi
    sleep 0.3
  done
  journalctl --no-pager --lines=40
  return 1
}

event() {
  printf '{"event_no":"%s","aggregate_type":"ORDER","aggregate_id":"1","event_type":"PAID","event_payload":{}}\n' "$1"
}

relay_has() { systemctl show --value --property="$1" waybill-relay@orders; }
has_failed_often() { [ "$(relay_has NRestarts)" -gt 6 ]; }
receives() { timeout 60 waybill subscribe "$1" --from start --count "$2"; }

install_and_use() {
  dpkg --install ./*.deb
  local store=sqlite:/var/lib/waybill/by-root.db
  waybill init --store $store
  event E1 | waybill put --store $store
  runuser -u waybill -- waybill relay --store $store --to stdout: --drain | grep '"id":"E1"'
  for package in waybill libwaybill-dev; do grep 'MIT License' "/usr/share/doc/$package/copyright"; done
  pkg-config --libs waybill
  find /usr/lib/cmake/waybill /usr/include/waybill -name '*.cmake' -o -name relay.hpp | grep -c .
  man waybill | grep -A1 -e '--dead-head'
  dpkg-query --show --showformat="\${Conffiles}" waybill | grep default.toml
}

set_up() {
  bash -ex manual.sh
  local process
  process=$(relay_has MainPID)

  sed -i 's|^to = .*|to = "zmq+pub+ipc:///run/nowhere/events?replay=/run/nowhere/replay"|' $config
  if systemctl reload waybill-relay@orders; then return 1; fi
  useradd --groups waybill shop
  event E2 | runuser -u shop -- waybill put --config $config
  receives zmq+pub://127.0.0.1:5556 2

  sed -i 's|/nowhere/|/waybill/|g' $config
  systemctl reload waybill-relay@orders waybill-serve@orders
  receives zmq+pub+ipc:///run/waybill/events 2
  [ "$(relay_has MainPID)" = "$process" ]

  # At the next boot the store is out of reach, for more starts than systemd allows by default.
  sed -i 's|/events.db|/late/events.db|' $config
  mkdir /etc/systemd/system/waybill-relay@.service.d
  printf '[Service]\nRestartSec=100ms\n' >/etc/systemd/system/waybill-relay@.service.d/quick.conf
}

after_power_cut() {
  eventually has_failed_often
  ln -s . /var/lib/waybill/late
  for verb in relay serve; do eventually systemctl is-active waybill-$verb@orders; done
  event E3 | runuser -u shop -- waybill put --config $config
  receives zmq+pub+ipc:///run/waybill/events 3
  rm -r $config /etc/systemd/system/waybill-relay@.service.d
  remove
  if systemctl is-active waybill-relay@orders; then return 1; fi
}

remove() {
  dpkg --purge libwaybill-dev waybill
  [ -z "$(find /usr /etc -name '*waybill*' -not -path '/usr/share/doc/*')" ]
  [ -s /var/lib/waybill/by-root.db ]
}

"$1"
