// Checks the settings of a Kafka cluster's topics for ways to lose a confirmed record, for `setup` and `doctor`.

#include <algorithm>
#include <map>

#include "brokers/client_support.hpp"
#include "brokers/durability.hpp"
#include "brokers/kafka/kafka_client.hpp"
#include "waybill/routing.hpp"

namespace waybill::brokers {
namespace {

class KafkaDurabilityChecker final : private KafkaClient {
 public:
  explicit KafkaDurabilityChecker(const Settings& settings) : KafkaClient(settings) {
    connect(RD_KAFKA_PRODUCER, make_configuration(kafka_producer_properties(settings_)));
  }

  void examine(DurabilityReport& report) {
    const Metadata cluster = all_topics();
    const std::string glob = glob_of_address(settings_.path);
    const Countdown time{settings_.timeout};
    std::size_t found = 0;
    std::size_t unread = 0;
    for (const auto& topic : c_array_span(cluster->topics, cluster->topic_cnt)) {
      // By custom, the topics of Kafka and its tools begin with _.
      if (!glob_match(glob, topic.topic) || (topic.topic[0] == '_' && glob[0] != '_')) continue;
      ++found;
      if (time.has_expired() || !examine_topic(topic, cluster->broker_cnt)) ++unread;
    }
    for (const auto& [fault, topics] : topics_by_finding_)
      report.warn("topic '" + topics.front() + "'" +
                      (topics.size() > 1 ? " and " + std::to_string(topics.size() - 1) + " more" : "") + ": " +
                      fault.first,
                  fault.second);
    if (cluster->broker_cnt == 1) report.note("it has one broker, so a power cut loses the latest records");
    if (found == 0) report.note("no topic of the URL exists yet, so none was examined");
    if (unread > 0)
      report.note("it has not told the settings of " + std::to_string(unread) + " of " + std::to_string(found) +
                  " topics; the user needs DescribeConfigs");
  }

 private:
  /// Lists all topics, because asking for one by name could create it.
  [[nodiscard]] Metadata all_topics() const {
    const rd_kafka_metadata_t* answer = nullptr;
    const auto code = api_.rd_kafka_metadata(handle_, 1, nullptr, &answer, ceil_milliseconds(settings_.timeout));
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) throw TransportError(api_.rd_kafka_err2str(code));
    return {answer, api_.rd_kafka_metadata_destroy};
  }

  /// Returns false if the cluster does not tell the topic's settings.
  bool examine_topic(const rd_kafka_metadata_topic& topic, int brokers) {
    const auto setting = [&](const char* name) { return cluster_setting(RD_KAFKA_RESOURCE_TOPIC, topic.topic, name); };
    const auto add = [&](const char* fault, const char* advice) {
      topics_by_finding_[{fault, advice}].emplace_back(topic.topic);
    };
    const bool has_copies = std::ranges::all_of(c_array_span(topic.partitions, topic.partition_cnt),
                                                [](const auto& partition) { return partition.replica_cnt > 1; });
    if (!has_copies && brokers > 1) add("a partition has only one replica", "raise the replication factor to 3");
    const std::string in_sync = setting("min.insync.replicas");
    if (in_sync.empty()) return false;
    if (has_copies && in_sync == "1")
      add("min.insync.replicas is 1, so a leader confirms records alone while its followers lag",
          "set min.insync.replicas=2, with 3 replicas");
    if (setting("unclean.leader.election.enable") == "true")
      add("unclean.leader.election.enable is true, so a replica that lacks records may become the leader",
          "set it to false");
    if (is_compaction_harmful_ && setting("cleanup.policy").find("compact") != std::string::npos)
      add("cleanup.policy is compact, so only the last event of each key is kept", "set cleanup.policy=delete");
    return true;
  }

  /// Compaction is not reported if the URL sends tombstones, which are meant for it, or if each event has a key of its
  /// own. Nor is it if the topic is a bare placeholder, whose glob also matches the topics of other programs.
  bool is_compaction_harmful_{!settings_.options.boolean("tombstones") && glob_of_address(settings_.path) != "*" &&
                              settings_.options.text("key").find("{event_no}") == std::string::npos};
  /// The key is a fault with its remedy, and the value lists the topics that have it.
  std::map<std::pair<std::string, std::string>, std::vector<std::string>> topics_by_finding_;
};

}  // namespace

void check_kafka_durability(const Settings& settings, DurabilityReport& report) {
  KafkaDurabilityChecker{settings}.examine(report);
}

}  // namespace waybill::brokers
