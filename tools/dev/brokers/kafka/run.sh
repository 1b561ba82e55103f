#!/bin/sh
level=-Dorg.slf4j.simpleLogger
if [ ! -e data/meta.properties ]; then
  cat key.pem cert.pem >keystore.pem
  java @jvm $level.defaultLogLevel=warn kafka.tools.StorageTool format \
    --config server.properties --cluster-id d2F5YmlsbC1icm9rZXItMQ \
    --add-scram 'SCRAM-SHA-512=[name=waybill,password=waybill]'
fi
for setting in ${WAYBILL_KAFKA_SETTINGS:-}; do set -- "$@" --override "$setting"; done
exec java @jvm "$SHARING" $level.defaultLogLevel=warn $level.log.kafka.server.KafkaRaftServer=info \
  kafka.Kafka server.properties "$@"
