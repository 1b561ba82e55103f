#pragma once
// A relay's way to a receiver that is in trouble for a while. Its outcomes are those of the HTTP transport.

#include "simulation/outage/stage.hpp"
#include "waybill/sender.hpp"

namespace waybill::simulation::outage {

class Receiver final : public ITransport, private ISender {
 public:
  /// `call_in` plans a call of Relay::deliver(). Without it, advance() waits, and everybody else acts meanwhile.
  Receiver(Stage& stage, std::string relay, std::function<void(Duration)> call_in = {})
      : stage_(stage), relay_(std::move(relay)), call_in_(std::move(call_in)) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override;
  ISender* window_sender() override { return this; }

 private:
  struct Request {
    BegunEvent* delivery{nullptr};
    std::size_t place{0};
    bool is_troubled{false};
  };

  [[nodiscard]] std::size_t slots() const override { return stage_.setting.slots; }
  [[nodiscard]] EndpointFields shared_by() const override { return {.topic = stage_.setting.of_endpoint}; }
  void advance(IWindow& window, Duration wait) override;
  void wake() noexcept override {
    if (call_in_) call_in_(Duration{0});
  }
  void fill_slots(IWindow& window);
  void end(IWindow& window, const Request& request);
  [[nodiscard]] Outcome answer(const Request& request) const;

  Stage& stage_;
  std::string relay_;
  std::function<void(Duration)> call_in_;
  std::multimap<Timestamp, Request> requests_;  ///< The key is the time of the answer.
  int begun_{0};  ///< The endpoint that has the trouble has had so many requests since all slots were free.
  Timestamp all_wait_until_{};                    ///< A Retry-After with `unavailable` holds for the endpoint.
  std::map<std::size_t, Timestamp> waits_until_;  ///< With `retry` it holds for the event.
};

}  // namespace waybill::simulation::outage
