#pragma once
// A relay's way to a receiver with a long tail, which hangs, fails and answers late.

#include <map>

#include "simulation/flow/stage.hpp"
#include "waybill/sender.hpp"

namespace waybill::simulation::flow {

class Receiver final : public ITransport, private ISender {
 public:
  /// `call_in` plans a call of Relay::deliver(), in place of the thread that would wait in advance().
  Receiver(Stage& stage, int relay, std::function<void(Duration)> call_in)
      : stage_(stage), relay_(relay), name_("relay-" + std::to_string(relay)), call_in_(std::move(call_in)) {}

  /// Uses all slots too, but returns only when the last event of the batch has ended.
  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, Duration{0});
  }
  ISender* window_sender() override { return stage_.setting.in_batches ? nullptr : this; }

 private:
  struct Request {
    BegunEvent* delivery{nullptr};
    Outcome outcome;
  };

  [[nodiscard]] std::size_t slots() const override { return stage_.setting.slots; }
  void advance(IWindow& window, Duration wait) override;
  void wake() noexcept override { call_in_(Duration{0}); }
  void begin(BegunEvent& delivery);
  [[nodiscard]] std::pair<Duration, Outcome> fate_of(const BegunEvent& delivery);

  Stage& stage_;
  int relay_;
  std::string name_;
  std::function<void(Duration)> call_in_;
  std::multimap<Timestamp, Request> requests_;  ///< The key is the time of the answer.
};

}  // namespace waybill::simulation::flow
