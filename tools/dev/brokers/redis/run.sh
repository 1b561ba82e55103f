#!/bin/sh
LD_LIBRARY_PATH=$(dirname "$PWD"/server/usr/lib/*/liblzf.so.1)
export LD_LIBRARY_PATH
[ ! -e cluster ] || set -- --cluster-enabled yes
exec server/usr/bin/redis-server ./redis.conf "$@"
