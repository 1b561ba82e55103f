#pragma once
// The HTTP transport for single events: it sends each event in a request of its own, up to `concurrency` at once.

#include <vector>

#include "http/http_client.hpp"
#include "waybill/sender.hpp"

namespace waybill::transports {

class HttpSender final : public ITransport, public ISender {
 public:
  explicit HttpSender(HttpOptions options);

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, options_.timeout);
  }
  [[nodiscard]] ISender* window_sender() override { return this; }

  [[nodiscard]] std::size_t slots() const override { return options_.concurrency; }
  [[nodiscard]] Duration timeout() const override { return options_.timeout; }
  void advance(IWindow& window, Duration wait) override;
  void wake() noexcept override { client_.wake(); }
  void abandon() noexcept override;
  [[nodiscard]] bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) override {
    return client_.share_poller(poller, on_ready);
  }

  /// From now on, advance() only ends what is under way.
  void retire() noexcept { starts_no_new_requests_ = true; }
  [[nodiscard]] bool is_idle() const noexcept { return client_.idle(); }

 private:
  void fill_slots(IWindow& window);
  void await_answer(IWindow& window, Duration wait);
  void start_request(IWindow& window, BegunEvent& delivery);
  void end_delivery_with_response(IWindow& window, const Ended& ended);

  HttpOptions options_;
  RequestWriter writer_;
  HttpClient client_;
  EndpointFields endpoint_fields_{writer_.address().fields()};
  std::vector<BegunEvent*> delivery_by_slot_;  ///< The index is the client's tag.
  std::vector<std::size_t> free_slots_;
  bool starts_no_new_requests_{false};
};

}  // namespace waybill::transports
