// Takes the place of the product's client, which is all of the HTTP transport that touches libcurl and the network. The
// rest is the product's, so it is the product that decides what a status, a Retry-After or a timeout means.

#include "http/http_client.hpp"

#include <condition_variable>
#include <map>
#include <mutex>

#include "simulation/transports.hpp"

namespace waybill::transports {

using simulation::Answer;
using simulation::elapsed;
using simulation::Failure;

class HttpClient::Transfer {};

struct HttpClient::Multi {
  std::multimap<Duration, Ended> answers;  ///< The key is the time at which each comes.
  std::mutex mutex;
  std::condition_variable changed;
  bool is_woken{false};
};

HttpClient::HttpClient(const HttpOptions& /*options*/) : multi_(std::make_unique<Multi>()) {}
HttpClient::~HttpClient() = default;

bool HttpClient::idle() const noexcept { return multi_->answers.empty(); }

void HttpClient::start(std::size_t tag, Request /*request*/, std::chrono::milliseconds timeout) {
  const simulation::NextRequest& next = simulation::next_request();
  const Answer answer = next.destination->request(*next.link, *next.event, timeout);
  Ended ended{.tag = tag, .status = 204};
  if (const Failure& failure = answer.failure; answer.cause != Answer::Cause::none) {
    ended.kind = failure.hangs()                            ? Ended::Kind::silent
                 : failure.status == Failure::kNoConnection ? Ended::Kind::away
                                                            : Ended::Kind::answered;
    ended.status = failure.status;
    if (ended.kind != Ended::Kind::answered) ended.reason = failure.to_string();
    if (failure.retry_after) ended.retry_after = std::to_string(failure.retry_after->count());
  }
  multi_->answers.emplace(elapsed() + answer.after, std::move(ended));
}

std::optional<Ended> HttpClient::next(Duration most) {
  const Duration begun = elapsed();
  std::unique_lock lock(multi_->mutex);
  for (;;) {
    const Duration until_answer = multi_->answers.begin()->first - elapsed();
    if (until_answer <= Duration{0}) return std::move(multi_->answers.extract(multi_->answers.begin()).mapped());
    if (is_delivery_interrupted()) abandon();
    const Duration left = most - (elapsed() - begun);
    if (idle() || left <= Duration{0} || std::exchange(multi_->is_woken, false)) return std::nullopt;
    multi_->changed.wait_for(lock, std::min<Duration>({until_answer, left, kInterruptLook}));
  }
}

void HttpClient::wake() noexcept {
  multi_->is_woken = true;
  multi_->changed.notify_all();
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the declaration is the product's.
std::string HttpClient::try_connection(std::string /*url*/, Duration /*timeout*/) && { return {}; }

void HttpClient::abandon() noexcept { multi_->answers.clear(); }

}  // namespace waybill::transports
