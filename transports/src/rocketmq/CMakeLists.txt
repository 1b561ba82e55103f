target_sources(waybill_transports PRIVATE
  remoting.cpp rocketmq_broker.cpp rocketmq_consumer.cpp rocketmq_producer.cpp rocketmq_wire.cpp
  rocketmq_durability.cpp)
