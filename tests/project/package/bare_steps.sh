#!/usr/bin/env bash
# The steps of bare_debian.sh. The webhook is a `waybill serve` with a store of its own, which keeps each event once.
set -Eeuxo pipefail
cd /trial
# shellcheck source=tests/project/package/common.sh
. ./common.sh
trap 'journalctl --no-pager --lines=40' ERR
export DEBIAN_FRONTEND=noninteractive

follow() { manual "$1" | sed 's|127.0.0.1:3000/hooks|127.0.0.1:3000/api/v1/events|' >manual.sh && bash -ex manual.sh; }
received() { waybill list --config /etc/waybill/webhook.toml --json --limit 10000 | wc -l; }
has_received() { [ "$(received)" -ge "$1" ]; }
has_failed_often() { [ "$(systemctl show --value --property=NRestarts waybill-relay@shop)" -gt 6 ]; }

before_boot() { [ -z "$(find /usr/lib -name 'libcurl*' -o -name 'libmariadb*')" ]; }

set_up() {
  [ "$(manual 'Three commands' | wc -l)" = 3 ]
  follow 'Three commands'
  printf 'store = "sqlite:/var/lib/waybill/webhook.db"\nlisten = "3000"\n' >/etc/waybill/webhook.toml
  systemctl enable --now waybill-serve@webhook
  event S1 | waybill put --config /etc/waybill/default.toml
  eventually has_received 1

  apt-get -q install mariadb-server
  systemctl start mariadb
  systemctl disable mariadb
  follow 'With MariaDB or MySQL'
  event M1 | waybill put --config /etc/waybill/shop.toml
  eventually has_received 2

  # The power goes while both relays hold events that the webhook has not answered.
  systemctl kill --signal=STOP waybill-serve@webhook
  event S{2..200} | waybill put --config /etc/waybill/default.toml
  event M{2..200} | waybill put --config /etc/waybill/shop.toml
  for name in default shop; do
    eventually sh -c "waybill list --config /etc/waybill/$name.toml --status in_progress --json --limit 1 | grep -q ."
  done
}

after_power_cut() {
  eventually has_failed_often
  install -d -o mysql -g mysql /run/mysqld # this machine boots without systemd-tmpfiles
  systemctl start mariadb
  eventually has_received 400
  [ "$(received)" = 400 ]
}

"$1"
