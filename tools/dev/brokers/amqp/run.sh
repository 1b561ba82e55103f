#!/bin/sh
export HOME="$PWD" ERL_ROOTDIR="$PWD/server/usr/lib/erlang" ERL_EPMD_ADDRESS=127.0.0.1 ERL_EPMD_PORT=@PORT3@
export PATH="$ERL_ROOTDIR/bin:$PATH" RABBITMQ_NODENAME=waybill@localhost RABBITMQ_DIST_PORT=@PORT2@
export RABBITMQ_CONF_ENV_FILE="$PWD/none" RABBITMQ_ADVANCED_CONFIG_FILE="$PWD/none" RABBITMQ_CONFIG_FILES="$PWD/none"
export RABBITMQ_CONFIG_FILE="$PWD/rabbitmq.config" RABBITMQ_ENABLED_PLUGINS_FILE="$PWD/plugins"
export RABBITMQ_MNESIA_BASE="$PWD/data" RABBITMQ_LOG_BASE="$PWD" RABBITMQ_LOGS=-
# One scheduler, which sleeps when it has nothing to do.
export ERL_FLAGS='-kernel inet_dist_use_interface {127,0,0,1} +S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none'
# So its script becomes the server, not the server's parent.
export RABBITMQ_ALLOW_INPUT=yes
# Erlang would start a port mapper that outlives it.
setpriv --pdeathsig KILL epmd &
until epmd -names; do sleep 0.05; done
exec "$PWD"/server/usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin/rabbitmq-server -noinput
