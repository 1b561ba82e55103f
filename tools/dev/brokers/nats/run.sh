#!/bin/sh
export WITHOUT_TLS=true
[ ! -e tls_only ] || WITHOUT_TLS=false
exec "${WAYBILL_NATS_SERVER:-server/usr/sbin/nats-server}" --config nats.conf
