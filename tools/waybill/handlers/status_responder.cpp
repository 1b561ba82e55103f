// Answers the status requests of a service with handlers with the health verdict, which the service's probes use.

#include "handlers/status_responder.hpp"

#include <future>
#include <nlohmann/json.hpp>
#include <utility>

#include "config/source_list.hpp"
#include "core/internal/threads.hpp"
#include "features/health/check_report.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"

namespace waybill::cli {
namespace {

/// Makes the verdicts for a service, whose probes go by them. Thread-confined.
class ServiceHealthChecker {
  using Clock = std::chrono::steady_clock;

 public:
  ServiceHealthChecker(const RelayService& relay, const Session& session) : relay_(relay), session_(session) {}

  /// Returns within about 4 seconds, because the client packages wait 5 and take silence for a relay that can't work.
  /// The store's events are counted on another thread. If a large backlog makes that too slow, the verdict is
  /// "unknown", and the next call uses the result of the same count, unless that was begun over two minutes ago.
  [[nodiscard]] HealthVerdict current_verdict() {
    const Clock::time_point deadline = Clock::now() + std::chrono::seconds{4};
    const StoreStatus own = status_after_transients();
    try {
      if (!pending_health_facts_.valid() || (Clock::now() > facts_expire_at_ && await_facts_until(Clock::now())))
        start_reading_health_facts();
      if (!await_facts_until(deadline)) return unknown_health("the store's events are still being counted", own);
      return judge_health(pending_health_facts_.get(), own, {.warns_of_own_routes = true});
    } catch (const std::exception& error) {
      return unknown_health(error.what(), own);
    }
  }

 private:
  [[nodiscard]] bool await_facts_until(Clock::time_point time) const {
    return pending_health_facts_.wait_until(time) == std::future_status::ready;
  }

  void start_reading_health_facts() {
    facts_expire_at_ = Clock::now() + std::chrono::minutes{2};
    pending_health_facts_ = detail::start_async(std::launch::async, [this] {
      HealthFacts facts;
      relay_.inspect([&](IEventRepository& store) { facts = read_health_facts(store, expected_sources(session_)); });
      return facts;
    });
  }

  /// A start, a change of the store's rules or a single deadlock is over in a moment, and must not fail a probe.
  [[nodiscard]] StoreStatus status_after_transients() const {
    const Clock::time_point deadline = Clock::now() + std::chrono::milliseconds{500};
    for (;; std::this_thread::sleep_for(std::chrono::milliseconds{20}))
      if (StoreStatus status = relay_.status(); status.problem.empty() || Clock::now() >= deadline) return status;
  }

  const RelayService& relay_;
  const Session& session_;
  Clock::time_point facts_expire_at_{};
  std::future<HealthFacts> pending_health_facts_;  ///< It comes last, because its destructor waits for the reading.
};

std::string status_message(const HealthVerdict& verdict, const RelayService& relay, const Session& session) {
  const bool is_known = verdict.delivery != HealthLevel::unknown;
  const StepResult total = relay.status().total;
  nlohmann::ordered_json message =
      json_object({{"kind", "status"},
                   {"ready", verdict.is_ready()},
                   {"state", to_string(verdict.delivery)},
                   {"summary", is_known ? check_summary_text(verdict, session) : safe_text(verdict.summary())},
                   {"delivered", total.delivered},
                   {"retried", total.retried},
                   {"rejected", total.rejected}});
  for (const HealthMeasure& one : verdict.measures)
    set_members(message, {{"backlog", one.value, one.name == "backlog"},
                          {"dead", one.value, one.name == "dead"},
                          {"oldest_seconds", one.value, one.name == "oldest"}});
  return json_text(message);
}

}  // namespace

void StatusResponder::request_status() {
  const std::lock_guard lock(mutex_);
  ++pending_request_count_;
  request_or_stop_.notify_one();
}

std::size_t StatusResponder::await_requests() {
  std::unique_lock lock(mutex_);
  request_or_stop_.wait(lock, [&] { return is_stopping_ || pending_request_count_ > 0; });
  return is_stopping_ ? 0 : std::exchange(pending_request_count_, 0);
}

// Starts the thread that answers. Requests that have piled up all get the same answer. The result is a scope guard: it
// points to nothing, and its deleter stops and joins the thread.
std::shared_ptr<void> StatusResponder::serve(const RelayService& relay, const Session& session, Send send) {
  thread_ = detail::start_thread([this, &relay, &session, send = std::move(send)] {
    ServiceHealthChecker verdicts(relay, session);
    while (std::size_t requests = await_requests()) {
      const std::string message = status_message(verdicts.current_verdict(), relay, session);
      for (; requests > 0; --requests) send(message);
    }
  });
  const auto end = [this](void* /*nothing*/) {
    std::unique_lock lock(mutex_);
    is_stopping_ = true;
    request_or_stop_.notify_one();
    lock.unlock();
    thread_.join();
  };
  return {nullptr, end};
}

}  // namespace waybill::cli
