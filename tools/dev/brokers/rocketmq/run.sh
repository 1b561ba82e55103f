#!/bin/sh
# RocketMQ keeps its data, logs and unpacked libraries under these three directories.
rm -rf tmp && mkdir tmp
exec java @jvm "$SHARING" -Duser.home="$PWD/data" -Drocketmq.home.dir="$PWD" -Djava.io.tmpdir="$PWD/tmp" \
  --add-opens java.base/java.nio=ALL-UNNAMED --add-opens java.base/jdk.internal.ref=ALL-UNNAMED \
  --add-opens java.base/sun.nio.ch=ALL-UNNAMED -Drmq.logback.configurationFile=logback.xml \
  -Dtls.test.mode.enable=false -Dtls.server.certPath=cert.pem -Dtls.server.keyPath=key.pem Server
