// What an operator does by hand. Each call changes a bounded number of events, and the audit log is told.

#include <nlohmann/json.hpp>

#include "api.hpp"
#include "config/arguments.hpp"
#include "features/subscriptions/report.hpp"
#include "output/route_json.hpp"
#include "parameters.hpp"
#include "session.hpp"

namespace waybill::cli::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kMostChanges = 10000;  // One call changes no more events.
constexpr std::size_t kArchiveBatch = 1000;

/// Runs `work`, which keeps Operation::count up to date, so that the audit log is right if the store fails half-way.
template <class Work>
Json carry_out(const Context& context, Operation& operation, bool dry_run, Work work) {
  try {
    context.stores.use([&](IEventRepository& store) { return work(store), true; });
  } catch (...) {
    if (!dry_run) context.audit.tell(operation);
    throw;
  }
  if (!dry_run) context.audit.tell(operation);
  return {{"changed", operation.count},
          {"dry_run", dry_run},
          {"more", operation.count == kMostChanges},
          {"refused", Json::array()}};
}

/// Events that were sent again still match, so a second call for the rest would repeat them.
void require_one_call(IEventRepository& store, ChangeRequest request) {
  request.dry_run = true;
  if (send_events(store, request).changed == kMostChanges)
    throw ConfigError("one call sends fewer than " + std::to_string(kMostChanges) +
                      " events again; narrow the filter, or use `waybill send --again`");
}

HttpResponse change_by_hand(const Context& context, const Call& call, std::string_view verb,
                            ChangeResult (*change)(IEventRepository&, const ChangeRequest&), Names known) {
  Json audited;
  ChangeRequest request = read_change(context, call.request.body, known, audited);
  // Callers of earlier releases must not begin to give up deliveries, so `cancel` has to be told.
  if (change == retry_events) request.search.with_deliveries = true;
  Operation operation{call.caller.name, verb, json_text(audited)};
  request.limit = kMostChanges;
  request.progress = [&](std::size_t changed) { operation.count = changed; };
  ChangeResult result;
  Json answer = carry_out(context, operation, request.dry_run, [&](IEventRepository& store) {
    if (request.again && !request.dry_run) require_one_call(store, request);
    result = change(store, request);
    operation.count = std::max(operation.count, result.changed);
  });
  answer["changed"] = result.changed;  // It leaves out the rows that were cancelled too late.
  for (const auto& [number, why] : result.refused) answer["refused"].push_back({{"event_no", number}, {"reason", why}});
  if (result.deliveries > 0) answer["deliveries"] = result.deliveries;
  if (result.left_out > 0) answer["left_out"] = result.left_out;
  return object_response(answer);
}

HttpResponse retry(const Context& context, const Call& call) {
  return change_by_hand(context, call, "retry", retry_events,
                        {"event_no", "filter", "all", "subscription", "deliveries", "dry_run"});
}

HttpResponse cancel(const Context& context, const Call& call) {
  return change_by_hand(context, call, "cancel", cancel_events,
                        {"event_no", "filter", "all", "subscription", "deliveries", "dry_run", "reason"});
}

HttpResponse send(const Context& context, const Call& call) {
  return change_by_hand(context, call, "send", send_events, {"event_no", "filter", "all", "again", "dry_run"});
}

HttpResponse archive(const Context& context, const Call& call) {
  const std::string age = read_text(read_body(call.request.body, {"older_than"}), "older_than").value_or("");
  if (!parse_duration(age)) throw ConfigError("parameter older_than: must be a duration, such as 12h or 7d");
  Operation operation{call.caller.name, "archive", Json{{"older_than", age}}.dump()};
  std::optional<std::size_t> expired;
  Json answer = carry_out(context, operation, false, [&](IEventRepository& store) {
    expired = expire_deliveries(store);
    const Timestamp before = resolve_time(age, store.now());
    for (std::size_t count = 1; count > 0 && operation.count < kMostChanges;)
      operation.count += count = store.archive(before, kArchiveBatch);
  });
  if (expired) answer["expired"] = *expired;
  return object_response(answer);
}

constexpr auto kOperateEndpoints = std::to_array<Endpoint>({
    {"POST", "/api/v1/retry", Role::operate, retry},
    {"POST", "/api/v1/cancel", Role::operate, cancel},
    {"POST", "/api/v1/send", Role::operate, send},
    {"POST", "/api/v1/archive", Role::operate, archive},
});

}  // namespace

std::span<const Endpoint> operate_endpoints() { return kOperateEndpoints; }

}  // namespace waybill::cli::api
