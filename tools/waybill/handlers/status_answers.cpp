#include "handlers/status_answers.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "output/check_report.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "server/store_pool.hpp"

namespace waybill::cli {
namespace {

/// Returns what the relay itself knows against its work. The store learns of it some seconds later, and without the
/// rule check=strict, `check` would not count it.
std::string trouble_of_relay(const StoreStatus& status) {
  for (const RouteStatus& route : status.routes) {
    if (!route.up) return "the route " + route.name + " is down";
    if (route.failing) return "the route " + route.name + " is failing";
    if (route.endpoints_paused > 0) return "the route " + route.name + " can't deliver some of its events";
  }
  return status.problem;
}

std::string status_message(const RelayService& relay, server::StorePool& stores, const Session& session) {
  constexpr std::array kStates{"ok", "warning", "critical"};
  nlohmann::ordered_json message = json_object({{"kind", "status"}});
  try {
    CheckReport report = stores.use([&](IEventRepository& store) { return check_health(store, {}, session); });
    if (const std::string trouble = trouble_of_relay(relay.status()); report.status == 0 && !trouble.empty()) {
      report.status = 1;
      report.summary = safe_text(trouble) + "; " + report.summary;
    }
    set_members(message, {{"state", kStates.at(static_cast<std::size_t>(report.status))},
                          {"summary", report.summary},
                          {"backlog", report.values.at("backlog")},
                          {"dead", report.values.at("dead")},
                          {"oldest_seconds", report.values.at("oldest")}});
  } catch (const std::exception& error) {
    set_members(message, {{"state", "unknown"}, {"summary", safe_text(error.what())}});
  }
  const StepResult total = relay.status().total;
  set_members(message, {{"delivered", total.delivered}, {"retried", total.retried}, {"rejected", total.rejected}});
  return json_text(message);
}

}  // namespace

void StatusAnswers::request() {
  const std::lock_guard lock(mutex_);
  ++requests_;
  changed_.notify_one();
}

std::size_t StatusAnswers::await_requests() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return ended_ || requests_ > 0; });
  return ended_ ? 0 : std::exchange(requests_, 0);
}

std::shared_ptr<void> StatusAnswers::serve(const RelayService& relay, const Session& session, Send send) {
  thread_ = std::thread([this, &relay, &session, send = std::move(send)] {
    server::StorePool stores{[&] { return session.open(OpenMode::read_only); }};
    while (std::size_t requests = await_requests())
      for (const std::string message = status_message(relay, stores, session); requests > 0; --requests) send(message);
  });
  const auto end = [this](void* /*nothing*/) {
    std::unique_lock lock(mutex_);
    ended_ = true;
    changed_.notify_one();
    lock.unlock();
    thread_.join();
  };
  return {nullptr, end};
}

}  // namespace waybill::cli
