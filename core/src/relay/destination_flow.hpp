#pragma once
// A destination has one FlowControl for the whole, and one for each of its endpoints if it has several.

#include <map>

#include "relay/flow_control.hpp"

namespace waybill {

/// What a window holds when it makes a claim.
struct WindowUse {
  struct OfEndpoint {
    std::size_t events{0};
    Duration longest{0};  ///< One of them has been under way for so long.
  };
  std::size_t slots{kUnlimited};
  std::size_t retries{0};
  Duration ahead{0};     ///< It takes the work of so long.
  std::size_t share{0};  ///< Unless it is 0, a slow endpoint gets no more of the window than this.
  std::map<Endpoint, OfEndpoint> endpoints{};
};

/// Hands each outcome to those whom it concerns, and gathers their limits for a claim. Thread-compatible.
///
/// The whole hears of all deliveries and answers. But trouble at fewer than 16 endpoints holds nothing back there,
/// since the others may be well.
class DestinationFlow {
 public:
  [[nodiscard]] FlowControl& whole() noexcept { return whole_; }
  [[nodiscard]] EndpointFields fields() const noexcept { return fields_; }
  /// Returns nullptr if the destination has one endpoint, or the event's is not remembered.
  [[nodiscard]] FlowControl* find(const Event& event);
  /// Returns the one that judges this outcome.
  [[nodiscard]] FlowControl& judge_of(const Event& event, const Outcome& outcome);
  /// Remembers the endpoint if there is room. Returns nullptr if not, or if the unit is that of an earlier URL.
  [[nodiscard]] FlowControl* open(const FailureUnit& unit);
  void set_fields(EndpointFields fields);

  /// `load` is the try's load at its endpoint.
  void record(const Event& event, const Outcome& outcome, const Try& tried, std::size_t load, Moment now,
              const FlowSettings& settings, std::optional<FailureWeight> weight = {});
  void note_claim(Timestamp now, const FlowSettings& settings);
  void try_now(Timestamp now);

  /// These two return nullptr if they limit nothing.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> limit_endpoints(std::size_t batch, const WindowUse& use,
                                                                      Timestamp now);
  [[nodiscard]] std::shared_ptr<const RetryLimits> limit_retries(const WindowUse& use, Timestamp now,
                                                                 const FlowSettings& settings);
  /// Returns the settings as they hold for the whole.
  [[nodiscard]] FlowSettings of_whole(FlowSettings settings) const noexcept;
  /// As in FlowControl. An endpoint's trouble counts only while no other has delivered since it began.
  [[nodiscard]] bool gives_way(Timestamp now, const FlowSettings& settings) const;
  /// Returns the next time at which a claim may take more, or has a condition to end.
  [[nodiscard]] std::optional<Timestamp> next_probe(Timestamp now, const FlowSettings& settings) const;

  /// Adds what has changed at the endpoints since the last call.
  void tell(EndpointBreakers::News& news, const FlowSettings& settings);
  void describe(DestinationState& state, const FlowSettings& settings) const;
  /// Shows the whole, and each endpoint that is not calm.
  void for_each(const std::function<void(const FailureUnit&, const FlowControl&)>& visit) const;
  [[nodiscard]] bool has_trouble_at_endpoints() const noexcept { return !troubled_.empty(); }

 private:
  struct Entry {
    FlowControl flow{};
    std::string error{};
    Timestamp heard{};
    Timestamp slow_until{};
    std::size_t last_most{kUnlimited};  ///< The last claim could take so many.
    bool is_listed{false};              ///< In `troubled_`.
    bool is_told_down{false};
    bool is_told_failing{false};
  };
  using Entries = std::map<Endpoint, Entry>;

  [[nodiscard]] Entries::value_type* entry_of(const Endpoint& endpoint);
  void list(Entries::value_type& one);
  [[nodiscard]] PausedEndpoint shown(const Entries::value_type& one, const FlowSettings& settings) const;

  FlowControl whole_;
  EndpointFields fields_;
  Entries entries_;
  std::vector<Entries::value_type*> troubled_;  ///< Claims and views walk only these.
  std::size_t spread_{0};  ///< So many endpoints have begun to fail since the last delivery to any.
  bool has_failed_{false};
  std::uint64_t recoveries_{0};
  std::optional<Timestamp> nothing_since_;  ///< An endpoint went down then, and none has dealt with an event since.
};

}  // namespace waybill
