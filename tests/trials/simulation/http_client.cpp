// Takes the place of the product's client, which is all of the HTTP transport that touches libcurl and the network. The
// rest is the product's, so it is the product that decides what a status, a Retry-After or a timeout means.

#include "http/http_client.hpp"

#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>

#include "simulation/transports.hpp"

namespace waybill::transports {

using simulation::Answer;
using simulation::elapsed;
using simulation::Failure;

namespace {

/// The answers that are on their way to the clients of one thread.
class SimulatedPoller final : public IPoller {
 public:
  void expect(const void* client, Duration at, std::function<void()> arrive) {
    coming_.emplace(at, std::pair(client, std::move(arrive)));
  }
  void forget(const void* client) {
    std::erase_if(coming_, [&](const auto& one) { return one.second.first == client; });
  }

  void poll(Duration wait) override {
    {
      std::unique_lock lock(mutex_);
      if (!coming_.empty()) wait = std::min(wait, coming_.begin()->first - elapsed());
      if (wait > Duration{0} && !is_woken_) changed_.wait_for(lock, wait);
      is_woken_ = false;
    }
    while (!coming_.empty() && coming_.begin()->first <= elapsed()) coming_.extract(coming_.begin()).mapped().second();
  }
  void wake() noexcept override {
    is_woken_ = true;
    changed_.notify_all();
  }

 private:
  std::multimap<Duration, std::pair<const void*, std::function<void()>>> coming_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool is_woken_{false};
};

}  // namespace

class HttpClient::Impl {
 public:
  std::shared_ptr<SimulatedPoller> poller{std::make_shared<SimulatedPoller>()};
  std::function<void()> on_ready;
  std::size_t under_way{0};
  std::deque<Ended> answers;
  bool is_woken{false};
};

HttpClient::HttpClient(const HttpOptions& /*options*/) : impl_(std::make_unique<Impl>()) {}
HttpClient::~HttpClient() { abandon(); }

bool HttpClient::share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) {
  if (!poller) poller = impl_->poller;
  impl_->poller = std::static_pointer_cast<SimulatedPoller>(poller);
  impl_->on_ready = on_ready;
  return true;
}

bool HttpClient::idle() const noexcept { return impl_->under_way == 0; }
bool HttpClient::has_answer() const noexcept { return !impl_->answers.empty(); }
detail::SendQueue HttpClient::send_queue() const { return {}; }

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
  ++impl_->under_way;
  impl_->poller->expect(this, elapsed() + answer.after, [&client = *impl_, ended = std::move(ended)] {
    client.answers.push_back(ended);
    if (client.on_ready) client.on_ready();
  });
}

std::optional<Ended> HttpClient::next(Duration most) {
  const Duration begun = elapsed();
  for (bool has_polled = false; impl_->answers.empty(); has_polled = true) {
    if (is_delivery_interrupted()) abandon();
    const Duration left = std::min<Duration>(most - (elapsed() - begun), kInterruptLook);
    if (idle() || impl_->on_ready || (has_polled && (left <= Duration{0} || std::exchange(impl_->is_woken, false))))
      return std::nullopt;
    impl_->poller->poll(impl_->is_woken ? Duration{0} : left);
  }
  std::optional<Ended> ended = std::move(impl_->answers.front());
  impl_->answers.pop_front();
  --impl_->under_way;
  return ended;
}

void HttpClient::wake() noexcept {
  if (impl_->on_ready) return impl_->on_ready();
  impl_->is_woken = true;
  impl_->poller->wake();
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the declaration is the product's.
std::string HttpClient::try_connection(std::string /*url*/, Duration /*timeout*/) && { return {}; }

void HttpClient::abandon() noexcept {
  impl_->poller->forget(this);
  impl_->answers.clear();
  impl_->under_way = 0;
}

}  // namespace waybill::transports
