#pragma once
// The functions of librdkafka (1.9 or later), which is loaded at first use, and small helpers for its C types.

#include <librdkafka/rdkafka.h>

#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/internal/shared_library.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

struct KafkaApi {
  detail::SharedLibrary library{"librdkafka.so.1", "librdkafka1"};
  WAYBILL_IMPORT(rd_kafka_assign);
  WAYBILL_IMPORT(rd_kafka_assignment);
  WAYBILL_IMPORT(rd_kafka_clusterid);
  WAYBILL_IMPORT(rd_kafka_commit_queue);
  WAYBILL_IMPORT(rd_kafka_committed);
  WAYBILL_IMPORT(rd_kafka_conf_destroy);
  WAYBILL_IMPORT(rd_kafka_conf_enable_sasl_queue);
  WAYBILL_IMPORT(rd_kafka_conf_get);
  WAYBILL_IMPORT(rd_kafka_conf_new);
  WAYBILL_IMPORT(rd_kafka_conf_set);
  WAYBILL_IMPORT(rd_kafka_conf_set_closesocket_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_dr_msg_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_error_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_log_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_oauthbearer_token_refresh_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_opaque);
  WAYBILL_IMPORT(rd_kafka_conf_set_rebalance_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_socket_cb);
  WAYBILL_IMPORT(rd_kafka_conf_set_throttle_cb);
  WAYBILL_IMPORT(rd_kafka_ConfigEntry_name);
  WAYBILL_IMPORT(rd_kafka_ConfigEntry_value);
  WAYBILL_IMPORT(rd_kafka_ConfigResource_configs);
  WAYBILL_IMPORT(rd_kafka_ConfigResource_destroy);
  WAYBILL_IMPORT(rd_kafka_ConfigResource_new);
  WAYBILL_IMPORT(rd_kafka_consume_queue);
  WAYBILL_IMPORT(rd_kafka_consume_start_queue);
  WAYBILL_IMPORT(rd_kafka_consume_stop);
  WAYBILL_IMPORT(rd_kafka_consumer_close_queue);
  WAYBILL_IMPORT(rd_kafka_consumer_closed);
  WAYBILL_IMPORT(rd_kafka_consumer_poll);
  WAYBILL_IMPORT(rd_kafka_DescribeConfigs);
  WAYBILL_IMPORT(rd_kafka_DescribeConfigs_result_resources);
  WAYBILL_IMPORT(rd_kafka_destroy_flags);
  WAYBILL_IMPORT(rd_kafka_err2str);
  WAYBILL_IMPORT(rd_kafka_error_destroy);
  WAYBILL_IMPORT(rd_kafka_event_DescribeConfigs_result);
  WAYBILL_IMPORT(rd_kafka_event_destroy);
  WAYBILL_IMPORT(rd_kafka_event_error);
  WAYBILL_IMPORT(rd_kafka_event_topic_partition_list);
  WAYBILL_IMPORT(rd_kafka_fatal_error);
  WAYBILL_IMPORT(rd_kafka_flush);
  WAYBILL_IMPORT(rd_kafka_get_watermark_offsets);
  WAYBILL_IMPORT(rd_kafka_header_add);
  WAYBILL_IMPORT(rd_kafka_header_get_all);
  WAYBILL_IMPORT(rd_kafka_headers_destroy);
  WAYBILL_IMPORT(rd_kafka_headers_new);
  WAYBILL_IMPORT(rd_kafka_mem_free);
  WAYBILL_IMPORT(rd_kafka_mem_malloc);
  WAYBILL_IMPORT(rd_kafka_message_destroy);
  WAYBILL_IMPORT(rd_kafka_message_errstr);
  WAYBILL_IMPORT(rd_kafka_message_headers);
  WAYBILL_IMPORT(rd_kafka_message_timestamp);
  WAYBILL_IMPORT(rd_kafka_metadata);
  WAYBILL_IMPORT(rd_kafka_metadata_destroy);
  WAYBILL_IMPORT(rd_kafka_msg_partitioner_consistent);
  WAYBILL_IMPORT(rd_kafka_msg_partitioner_fnv1a);
  WAYBILL_IMPORT(rd_kafka_msg_partitioner_murmur2);
  WAYBILL_IMPORT(rd_kafka_new);
  WAYBILL_IMPORT(rd_kafka_oauthbearer_set_token);
  WAYBILL_IMPORT(rd_kafka_oauthbearer_set_token_failure);
  WAYBILL_IMPORT(rd_kafka_offsets_for_times);
  WAYBILL_IMPORT(rd_kafka_poll);
  WAYBILL_IMPORT(rd_kafka_poll_set_consumer);
  WAYBILL_IMPORT(rd_kafka_producev);
  WAYBILL_IMPORT(rd_kafka_purge);
  WAYBILL_IMPORT(rd_kafka_queue_destroy);
  WAYBILL_IMPORT(rd_kafka_queue_new);
  WAYBILL_IMPORT(rd_kafka_queue_poll);
  WAYBILL_IMPORT(rd_kafka_sasl_background_callbacks_enable);
  WAYBILL_IMPORT(rd_kafka_subscribe);
  WAYBILL_IMPORT(rd_kafka_topic_destroy);
  WAYBILL_IMPORT(rd_kafka_topic_name);
  WAYBILL_IMPORT(rd_kafka_topic_new);
  WAYBILL_IMPORT(rd_kafka_topic_partition_list_add);
  WAYBILL_IMPORT(rd_kafka_topic_partition_list_destroy);
  WAYBILL_IMPORT(rd_kafka_topic_partition_list_new);
  WAYBILL_IMPORT(rd_kafka_version);
  WAYBILL_IMPORT(rd_kafka_yield);
};

/// Throws ConfigError if the library is missing or too old.
inline const KafkaApi& rdkafka() {
  static const auto& api = *new KafkaApi;
  return api;
}

template <class Object>
using KafkaOwned = std::unique_ptr<Object, void (*)(Object*)>;

/// The library counts its arrays in an int.
template <class Element>
[[nodiscard]] std::span<Element> c_array_span(Element* first, int count) {
  return {first, static_cast<std::size_t>(count)};
}

using KafkaProperties = std::vector<std::pair<std::string, std::string>>;

/// Returns the settings of `librdkafka_file` and then of `librdkafka`. Throws a ConfigError, which quotes no value, for
/// one that would lose events or their order, or that an option of the URL stands for.
[[nodiscard]] KafkaProperties user_librdkafka_properties(const Settings& settings);

}  // namespace waybill::brokers
