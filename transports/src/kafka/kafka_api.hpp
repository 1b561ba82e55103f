#pragma once
// librdkafka 1.9 or later, loaded at first use.

#include <librdkafka/rdkafka.h>

#include <memory>

#include "broker/shared_library.hpp"

namespace waybill::brokers {

struct KafkaApi {
  SharedLibrary library{"librdkafka.so.1", "librdkafka1"};
  WAYBILL_IMPORT(rd_kafka_assign);
  WAYBILL_IMPORT(rd_kafka_clusterid);
  WAYBILL_IMPORT(rd_kafka_commit_queue);
  WAYBILL_IMPORT(rd_kafka_conf_destroy);
  WAYBILL_IMPORT(rd_kafka_conf_new);
  WAYBILL_IMPORT(rd_kafka_conf_set);
  WAYBILL_IMPORT(rd_kafka_conf_set_dr_msg_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_error_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_log_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_opaque);
  WAYBILL_IMPORT(rd_kafka_conf_set_rebalance_cb);
  WAYBILL_IMPORT(rd_kafka_consume_queue);
  WAYBILL_IMPORT(rd_kafka_consumer_close_queue);
  WAYBILL_IMPORT(rd_kafka_consumer_closed);
  WAYBILL_IMPORT(rd_kafka_consumer_poll);
  WAYBILL_IMPORT(rd_kafka_destroy_flags);
  WAYBILL_IMPORT(rd_kafka_err2str);
  WAYBILL_IMPORT(rd_kafka_error_destroy);
  WAYBILL_IMPORT(rd_kafka_event_destroy);
  WAYBILL_IMPORT(rd_kafka_event_error);
  WAYBILL_IMPORT(rd_kafka_fatal_error);
  WAYBILL_IMPORT(rd_kafka_flush);
  WAYBILL_IMPORT(rd_kafka_header_add);
  WAYBILL_IMPORT(rd_kafka_header_get_all);
  WAYBILL_IMPORT(rd_kafka_headers_destroy);
  WAYBILL_IMPORT(rd_kafka_headers_new);
  WAYBILL_IMPORT(rd_kafka_mem_free);
  WAYBILL_IMPORT(rd_kafka_message_destroy);
  WAYBILL_IMPORT(rd_kafka_message_errstr);
  WAYBILL_IMPORT(rd_kafka_message_headers);
  WAYBILL_IMPORT(rd_kafka_message_timestamp);
  WAYBILL_IMPORT(rd_kafka_metadata);
  WAYBILL_IMPORT(rd_kafka_metadata_destroy);
  WAYBILL_IMPORT(rd_kafka_new);
  WAYBILL_IMPORT(rd_kafka_poll);
  WAYBILL_IMPORT(rd_kafka_poll_set_consumer);
  WAYBILL_IMPORT(rd_kafka_producev);
  WAYBILL_IMPORT(rd_kafka_purge);
  WAYBILL_IMPORT(rd_kafka_queue_destroy);
  WAYBILL_IMPORT(rd_kafka_queue_new);
  WAYBILL_IMPORT(rd_kafka_queue_poll);
  WAYBILL_IMPORT(rd_kafka_subscribe);
  WAYBILL_IMPORT(rd_kafka_topic_destroy);
  WAYBILL_IMPORT(rd_kafka_topic_name);
  WAYBILL_IMPORT(rd_kafka_topic_new);
  WAYBILL_IMPORT(rd_kafka_topic_partition_list_add);
  WAYBILL_IMPORT(rd_kafka_topic_partition_list_destroy);
  WAYBILL_IMPORT(rd_kafka_topic_partition_list_new);
  WAYBILL_IMPORT(rd_kafka_version);
};

/// Throws ConfigError.
inline const KafkaApi& rdkafka() {
  static const KafkaApi api;
  return api;
}

template <class Object>
using KafkaOwned = std::unique_ptr<Object, void (*)(Object*)>;

}  // namespace waybill::brokers
