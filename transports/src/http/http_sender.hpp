#pragma once
// Sends each event in a request of its own, up to `concurrency` at once.

#include <map>
#include <optional>
#include <vector>

#include "http/http_client.hpp"
#include "waybill/sender.hpp"

namespace waybill::transports {

/// Some answers, and silence, may be the fault of the event or of the receiver. Such an outcome is held until the
/// other requests to that address show which.
class HttpSender final : public ITransport, public ISender {
 public:
  explicit HttpSender(HttpOptions options);

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, options_.timeout);
  }
  [[nodiscard]] ISender* window_sender() override { return this; }

  [[nodiscard]] std::size_t slots() const override { return options_.concurrency; }
  void advance(IWindow& window, Duration wait) override;
  void wake() noexcept override { client_.wake(); }
  void abandon() noexcept override;

  /// From now on, advance() only ends what is under way.
  void retire() noexcept { is_retired_ = true; }
  [[nodiscard]] bool is_idle() const noexcept { return client_.idle() && doubts_.empty(); }

 private:
  /// What an endpoint has done lately.
  struct Address {
    std::size_t begun{0};
    std::size_t under_way{0};  ///< Doubts count too.
    std::size_t doubts{0};
    Duration ended_at{0};
    std::optional<Duration> worked_at{};  ///< When it last dealt with an event.
  };
  struct Request {
    BegunEvent* delivery{nullptr};
    Address* address{nullptr};
    Duration begun{0};
  };
  struct Doubt {
    Request request;
    Verdict verdict;
  };

  void fill_slots(IWindow& window);
  void await_answer(IWindow& window, Duration wait);
  void start(IWindow& window, BegunEvent& delivery);
  void take(IWindow& window, const Ended& ended);
  /// Ends those whose fault is known by now, or all.
  void settle_doubts(IWindow& window, bool all);
  [[nodiscard]] Address& address_of(const Event& event, Duration now);

  HttpOptions options_;
  RequestWriter writer_;
  HttpClient client_;
  EndpointFields fields_{writer_.address().fields()};
  std::vector<Request> requests_;  ///< The index is the client's tag.
  std::vector<std::size_t> free_;
  std::vector<Doubt> doubts_;
  std::map<Endpoint, Address> addresses_;
  int failures_{0};  ///< In a row, that may be the destination's.
  bool is_retired_{false};
};

}  // namespace waybill::transports
