// Delivers events as HTTP requests, one for each event and several at once. judge() (http_outcome.hpp) turns each
// answer into an outcome.
//
// The events come from the relay's window (IWindow), which hands out the claimed events that may begin and takes
// their outcomes. Each request occupies one of `concurrency` slots. The slot's index is the tag that HttpClient
// returns with the answer.

#include "http/http_sender.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace waybill::transports {

HttpSender::HttpSender(HttpOptions options)
    : options_(std::move(options)),
      writer_(options_),
      client_(options_),
      delivery_by_slot_(options_.concurrency),
      free_slots_(options_.concurrency) {
  std::iota(free_slots_.begin(), free_slots_.end(), std::size_t{0});
}

void HttpSender::advance(IWindow& window, Duration wait) {
  fill_slots(window);
  if (client_.idle()) return;
  do {
    await_answer(window, wait);
    fill_slots(window);
  } while (client_.has_answer());
}

void HttpSender::fill_slots(IWindow& window) {
  while (!free_slots_.empty() && !starts_no_new_requests_) {
    BegunEvent* const delivery = window.begin_next();
    if (delivery == nullptr) return;
    start_request(window, *delivery);
  }
}

void HttpSender::await_answer(IWindow& window, Duration wait) {
  if (const std::optional<Ended> ended = client_.next(wait)) {
    end_delivery_with_response(window, *ended);
  } else if (client_.idle()) {
    // No answer and no request left means that the delivery was interrupted, and the client has dropped them all.
    for (BegunEvent* const delivery : delivery_by_slot_)
      if (delivery != nullptr) window.end(*delivery, Outcome::not_attempted("the relay stopped"));
    abandon();
  }
}

void HttpSender::abandon() noexcept {
  client_.abandon();
  std::fill(delivery_by_slot_.begin(), delivery_by_slot_.end(), nullptr);
  free_slots_.resize(delivery_by_slot_.size());
  std::iota(free_slots_.begin(), free_slots_.end(), std::size_t{0});
}

void HttpSender::start_request(IWindow& window, BegunEvent& delivery) {
  using std::chrono::milliseconds;
  const milliseconds limit = std::max(milliseconds{1}, std::min(std::chrono::floor<milliseconds>(delivery.budget),
                                                                std::chrono::ceil<milliseconds>(options_.timeout)));
  try {
    client_.start(free_slots_.back(), writer_.write(*delivery.event, SystemClock().now()), limit);
  } catch (const InvalidEvent& error) {
    return window.end(delivery, Outcome::rejected(error.what()));
  } catch (const TransportError& error) {
    return window.end(delivery, Outcome::unavailable(error.what()));
  } catch (const std::exception& error) {
    return window.end(delivery, Outcome::retry(std::string("the transport failed: ") + error.what()));
  }
  delivery_by_slot_[free_slots_.back()] = &delivery;
  free_slots_.pop_back();
}

void HttpSender::end_delivery_with_response(IWindow& window, const Ended& ended) {
  BegunEvent& delivery = *std::exchange(delivery_by_slot_[ended.tag], nullptr);
  free_slots_.push_back(ended.tag);
  Verdict verdict = judge(ended, options_, SystemClock().now());
  name_endpoint(verdict, ended, endpoint_fields_, true);
  window.end(delivery, std::move(verdict.outcome));
}

}  // namespace waybill::transports
