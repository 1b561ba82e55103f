#!/bin/sh
exec server/usr/sbin/nats-server --config nats.conf
