#pragma once
// A destination with slots, whose deliveries end when the test says so.

#include <algorithm>
#include <map>

#include "engine/engine_fixture.hpp"
#include "waybill/sender.hpp"

namespace waybill::test {

/// Shared by a test and the transport. Thread-confined.
struct Slots {
  std::size_t count{4};
  EndpointFields shared_by{};
  bool overlaps_claims{false};
  std::vector<std::string> begun{};  ///< Event numbers, as they began.
  std::map<std::string, BegunEvent*> under_way{};
  std::map<std::string, Outcome> answers{};  ///< The next turn ends these.
  /// If it is set, it gives the outcome of any other event, or nullopt for one that goes on.
  std::function<std::optional<Outcome>(const Event&)> answer{};

  [[nodiscard]] bool has_begun(const std::string& number) const {
    return std::find(begun.begin(), begun.end(), number) != begun.end();
  }
};

class SlotTransport final : public ITransport, public ISender {
 public:
  /// `on_wait` stands for the time in which nothing happens.
  explicit SlotTransport(Slots& slots, std::function<void()> on_wait = {})
      : slots_(slots), on_wait_(std::move(on_wait)) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, budget / 2);
  }
  ISender* window_sender() override { return this; }
  [[nodiscard]] std::size_t slots() const override { return slots_.count; }
  [[nodiscard]] EndpointFields shared_by() const override { return slots_.shared_by; }
  [[nodiscard]] bool overlaps_claims() const override { return slots_.overlaps_claims; }
  void abandon() noexcept override { slots_.under_way.clear(); }

  void advance(IWindow& window, Duration /*wait*/) override {
    do {
      while (slots_.under_way.size() < slots_.count) {
        BegunEvent* const one = window.begin_next();
        if (one == nullptr) break;
        slots_.under_way.emplace(slots_.begun.emplace_back(one->event->event_no), one);
      }
    } while (end_answered(window) > 0);
    if (on_wait_ && !slots_.under_way.empty()) on_wait_();
  }

 private:
  std::size_t end_answered(IWindow& window) {
    return std::erase_if(slots_.under_way, [&](const auto& one) {
      const auto given = slots_.answers.extract(one.first);
      const std::optional<Outcome> outcome = given           ? given.mapped()
                                             : slots_.answer ? slots_.answer(*one.second->event)
                                                             : std::nullopt;
      if (outcome) window.end(*one.second, *outcome);
      return outcome.has_value();
    });
  }

  Slots& slots_;
  std::function<void()> on_wait_;
};

/// Answers at once, but never for events whose number begins with "slow".
[[nodiscard]] inline std::optional<Outcome> all_but_slow(const Event& event) {
  return event.event_no.starts_with("slow") ? std::nullopt : std::optional(Outcome::delivered());
}

}  // namespace waybill::test
