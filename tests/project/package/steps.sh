#!/usr/bin/env bash
# What an administrator does with the packages. Only for the machine of machine.sh.
#   steps.sh STEP
set -Eeuxo pipefail
cd /trial
# shellcheck source=tests/project/package/common.sh
. ./common.sh
trap 'journalctl --no-pager --lines=40' ERR

config=/etc/waybill/orders.toml

relay_has() { systemctl show --value --property="$1" waybill-relay@orders; }
has_failed_often() { [ "$(relay_has NRestarts)" -gt 6 ]; }
receives() { timeout 60 waybill subscribe "$1" --from start --count "$2"; }

before_boot() {
  dpkg --install ./*.deb
  local store=sqlite:/var/lib/waybill/by-root.db
  waybill init --store $store
  event E1 | waybill put --store $store
  runuser -u waybill -- waybill relay --store $store --to stdout: --drain | grep '"id":"E1"'
  for package in waybill libwaybill-dev; do grep 'MIT License' "/usr/share/doc/$package/copyright"; done
  grep -oP 'runbook_url: file://\K[^#]+' /usr/share/waybill/monitoring/alerts.yml | sort -u | xargs dpkg-query --search
  pkg-config --libs waybill
  find /usr/lib/cmake/waybill /usr/include/waybill -name '*.cmake' -o -name relay.hpp | grep -c .
  man waybill | grep -A1 -e '--dead-head'
  dpkg-query --show --showformat="\${Conffiles}" waybill | grep default.toml
}

set_up() {
  manual 'Setting up' >manual.sh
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
