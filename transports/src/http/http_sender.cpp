#include "http/http_sender.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace waybill::transports {
namespace {

/// What an address has done so long before a request began still counts for that request.
constexpr Duration kLately = std::chrono::seconds{1};
constexpr std::size_t kMostAddresses = 10'000;

}  // namespace

HttpSender::HttpSender(HttpOptions options)
    : options_(std::move(options)),
      writer_(options_),
      client_(options_),
      requests_(options_.concurrency),
      free_(options_.concurrency) {
  std::iota(free_.begin(), free_.end(), std::size_t{0});
}

void HttpSender::advance(IWindow& window, Duration wait) {
  fill_slots(window);
  if (!client_.idle()) {
    await_answer(window, wait);
    fill_slots(window);
  }
  if (!client_.idle()) return;
  // No further answer will come, and the next events must not be judged by these.
  settle_doubts(window, true);
  abandon();
}

void HttpSender::fill_slots(IWindow& window) {
  while (!free_.empty() && !is_retired_) {
    BegunEvent* const delivery = window.begin_next();
    if (delivery == nullptr) return;
    start(window, *delivery);
  }
}

void HttpSender::await_answer(IWindow& window, Duration wait) {
  if (const std::optional<Ended> ended = client_.next(wait)) {
    take(window, *ended);
  } else if (client_.idle()) {
    for (Request& request : requests_)
      if (request.delivery != nullptr)
        window.end(*std::exchange(request.delivery, nullptr), Outcome::not_attempted("the relay stopped"));
  }
  const bool is_enough = failures_ >= kEnoughFailures;
  settle_doubts(window, is_enough);
  if (!is_enough) return;
  failures_ = 0;
  for (auto& [endpoint, address] : addresses_) address.worked_at.reset();
  while (BegunEvent* const delivery = window.begin_next())
    window.end(*delivery, Outcome::not_attempted("the destination takes nothing now"));
}

void HttpSender::abandon() noexcept {
  client_.abandon();
  std::fill(requests_.begin(), requests_.end(), Request{});
  free_.resize(requests_.size());
  std::iota(free_.begin(), free_.end(), std::size_t{0});
  doubts_.clear();
  addresses_.clear();
  failures_ = 0;
}

void HttpSender::start(IWindow& window, BegunEvent& delivery) {
  using std::chrono::milliseconds;
  const milliseconds limit = std::max(milliseconds{1}, std::min(std::chrono::floor<milliseconds>(delivery.budget),
                                                                std::chrono::ceil<milliseconds>(options_.timeout)));
  try {
    client_.start(free_.back(), writer_.write(*delivery.event, SystemClock().now()), limit);
  } catch (const InvalidEvent& error) {
    return window.end(delivery, Outcome::rejected(error.what()));
  } catch (const TransportError& error) {
    return window.end(delivery, Outcome::unavailable(error.what()));
  } catch (const std::exception& error) {
    return window.end(delivery, Outcome::retry(std::string("the transport failed: ") + error.what()));
  }
  const Duration now = steady_time();
  Address& address = address_of(*delivery.event, now);
  ++address.begun;
  ++address.under_way;
  requests_[free_.back()] = {&delivery, &address, now};
  free_.pop_back();
}

HttpSender::Address& HttpSender::address_of(const Event& event, Duration now) {
  if (addresses_.size() >= kMostAddresses)
    std::erase_if(addresses_, [](const auto& one) { return one.second.under_way == 0; });
  Address& address = addresses_[Endpoint::of(fields_, event)];
  if (address.under_way == 0 && now - address.ended_at > kLately) address = {};
  return address;
}

void HttpSender::take(IWindow& window, const Ended& ended) {
  const Request request = std::exchange(requests_[ended.tag], {});
  free_.push_back(ended.tag);
  Address& address = *request.address;
  address.ended_at = steady_time();
  Verdict verdict = judge(ended, options_, SystemClock().now());
  name_endpoint(verdict, ended, fields_, address.begun == 1);
  if (verdict.blames == Verdict::Blames::either) {
    ++failures_;
    ++address.doubts;
    return doubts_.push_back({request, std::move(verdict)});
  }
  if (verdict.blames == Verdict::Blames::nobody || verdict.blames == Verdict::Blames::event) {
    address.worked_at = address.ended_at;
    failures_ = 0;
  }
  --address.under_way;
  window.end(*request.delivery, std::move(verdict.outcome));
}

void HttpSender::settle_doubts(IWindow& window, bool all) {
  std::erase_if(doubts_, [&](const Doubt& doubt) {
    Address& address = *doubt.request.address;
    const bool has_worked = address.worked_at >= doubt.request.begun - kLately;
    const bool is_quiet = address.under_way == address.doubts && steady_time() - address.ended_at > kLately;
    if (!all && !has_worked && !is_quiet) return false;
    --address.doubts;
    --address.under_way;
    window.end(*doubt.request.delivery, outcome_of_doubt(doubt.verdict, address.begun == 1, has_worked));
    return true;
  });
}

}  // namespace waybill::transports
