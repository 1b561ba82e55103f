// Checks whether RocketMQ's brokers confirm a message before a disk or a replica has it, for `setup` and `doctor`.

#include <set>

#include "brokers/durability.hpp"
#include "brokers/rocketmq/remoting.hpp"

namespace waybill::brokers {

void check_rocketmq_durability(const Settings& settings, DurabilityReport& report) {
  rocketmq::TopicRouteCache directory(settings, rocketmq::Access::write);
  const bool is_fixed = settings.path.find('{') == std::string::npos;
  std::set<std::string> asked;
  for (const rocketmq::Queue& queue :
       directory.find(is_fixed ? settings.path : rocketmq::kAutoCreateTemplateTopic).queues) {
    if (queue.address.empty() || !asked.insert(queue.address).second) continue;
    rocketmq::RemotingClient broker(settings);
    const rocketmq::Response config =
        broker.await(broker.post(queue.address, {rocketmq::RequestCode::get_broker_config}));
    if (config.code != rocketmq::ResponseCode::success) throw TransportError(config.reason());
    const std::string lines = '\n' + config.body + '\n';
    const auto has = [&](const std::string& line) { return lines.find('\n' + line + '\n') != std::string::npos; };
    if (has("flushDiskType=ASYNC_FLUSH") && has("brokerRole=ASYNC_MASTER"))
      report.warn("broker " + queue.broker +
                      " has ASYNC_FLUSH and ASYNC_MASTER, so it confirms a message before a disk or a replica has it",
                  "set flushDiskType=SYNC_FLUSH, or brokerRole=SYNC_MASTER");
  }
  if (asked.empty()) report.note("the URL names no topic that exists, so no broker's flushDiskType was examined");
}

}  // namespace waybill::brokers
