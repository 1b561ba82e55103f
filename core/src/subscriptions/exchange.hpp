#pragma once
// A relay's batches, and what one of its transactions has done with them.

#include <memory>
#include <utility>
#include <vector>

#include "history.hpp"
#include "queue.hpp"
#include "relay/dispatcher.hpp"

namespace waybill::subscribed {

struct Batch {
  Id subscription{0};
  std::int64_t version{0};  ///< The version is the fencing token of its lease.
  std::shared_ptr<Dispatcher> dispatcher{};
  Dispatcher::Passes passes{};
  Claim claim{};
  Outcomes done{};
  BatchHistory history{};
  Duration heartbeat_at{Duration::min()};  ///< Only the relay's thread uses this time of its stopwatch.
};
using Batches = std::vector<std::shared_ptr<Batch>>;

/// Collects what a transaction has done. It takes effect in the relay only after the commit.
struct Exchange {
  Batches claimed{};
  std::vector<std::pair<Id, Timestamp>> work_at{};
  std::vector<std::pair<const Batch*, std::size_t>> died{};
  std::vector<const Batch*> fenced{};
  Batches recovered{};  ///< Their leases had run out.
  Ids found{};          ///< fan_out() has left these ids for its next call.
  std::size_t unwanted{0};
  std::int64_t turn{0};
  Id last_served{0};
  bool more_events{false};
};

}  // namespace waybill::subscribed
