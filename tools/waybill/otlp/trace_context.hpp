#pragma once
// Which trace an event belongs to (W3C Trace Context), and whether that trace is recorded.

#include <cstdint>
#include <optional>
#include <string>

#include "waybill/event.hpp"

namespace waybill::otlp {

struct TraceContext {
  std::uint64_t high{0};  ///< the halves of the trace's id; not both 0
  std::uint64_t low{0};
  std::uint64_t parent{0};        ///< the producer's span; 0: none
  std::optional<bool> sampled{};  ///< what the producer decided, if it did
  std::string state{};            ///< tracestate
};

/// From the header traceparent, else from trace_id. An event with neither gets a trace that is made of its number and
/// its row's id, so that every process finds the same one.
[[nodiscard]] TraceContext context_of(const EventContent& event, std::int64_t id);

struct Sampler {
  bool follows_parent{true};
  double ratio{1};  ///< 0 to 1, of the traces that no parent decides on

  /// Depends on the context alone: a trace is whole or absent.
  [[nodiscard]] bool takes(const TraceContext& context) const noexcept;
};

}  // namespace waybill::otlp
