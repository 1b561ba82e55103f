#pragma once
// What a server counts: requests answered, events taken in.

#include <memory>

#include "server/prometheus.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::server {

/// Thread-safe.
class Traffic {
 public:
  Traffic();
  void answered(unsigned status) noexcept;
  void taken(std::span<const AppendResult> results) noexcept;
  void write(MetricsPage& page) const;

 private:
  Counter requests_;
  Counter events_;
};

/// The same store, with each event appended to it counted. `traffic` must outlive it.
[[nodiscard]] std::unique_ptr<IEventRepository> count_events(std::unique_ptr<IEventRepository> store, Traffic& traffic);

}  // namespace waybill::server
