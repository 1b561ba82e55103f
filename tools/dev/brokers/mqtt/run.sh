#!/bin/sh
printf 'waybill:waybill\nstranger:stranger\n' >passwords
server/usr/bin/mosquitto_passwd -U passwords
exec server/usr/sbin/mosquitto -c mosquitto.conf
