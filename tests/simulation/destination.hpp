#pragma once
// The relay's way to a destination: slow, broken, gone, or half-way through a batch.

#include <map>

#include "simulation/world.hpp"
#include "waybill/sender.hpp"

namespace waybill::simulation {

class SimulatedTransport final : public ITransport, private ISender {
 public:
  /// `call_in` plans a call of Relay::deliver(), in place of the thread that would wait in advance().
  SimulatedTransport(World& world, std::size_t destination, Process& process, std::function<void(Duration)> call_in)
      : world_(world), destination_(destination), process_(process), call_in_(std::move(call_in)) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override;
  ISender* window_sender() override { return slots() > 0 ? this : nullptr; }

 private:
  struct Request {
    BegunEvent* delivery{nullptr};
    Timestamp begun{};
  };

  [[nodiscard]] std::size_t slots() const override { return world_.scenario.slots; }
  void advance(IWindow& window, Duration wait) override;
  void wake() noexcept override { call_in_(Duration{0}); }
  void abandon() noexcept override { under_way_.clear(); }
  /// The sender throws, or the relay dies, with all that is under way.
  [[noreturn]] void break_down();

  [[nodiscard]] Duration draw_length();
  void take_time();
  [[nodiscard]] bool is_down();
  [[nodiscard]] Outcome deliver_one(const Event& event);
  /// The call ends in the middle of the batch: an exception, a death, or an answer that is too short.
  void break_off(std::span<const Event> events);
  [[noreturn]] void fail_all(std::span<const Event> events, const char* why);
  void note(const Event& event, const Outcome& outcome);

  World& world_;
  std::size_t destination_;
  Process& process_;
  std::function<void(Duration)> call_in_;
  bool has_seen_faults_{false};
  std::multimap<Timestamp, Request> under_way_;  ///< The key is the time at which the delivery ends.
};

}  // namespace waybill::simulation
