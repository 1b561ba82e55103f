// What an operator does by hand. Each call changes a bounded number of events, and the audit log is told.

#include <nlohmann/json.hpp>

#include "api.hpp"
#include "choice.hpp"
#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "manual_change.hpp"
#include "parameters.hpp"
#include "subscriptions/report.hpp"
#include "waybill/error.hpp"

namespace waybill::cli::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kMostChanges = 10000;  // changed by one call
constexpr std::size_t kArchiveBatch = 1000;

struct Outcome {
  std::size_t changed{0};
  bool more{false};
  Json refused = Json::array();          ///< of numbers: which were not changed, and why
  std::optional<std::size_t> expired{};  ///< deliveries, where there are subscriptions
};

/// Tells of it also when the store fails half-way.
template <class Work>
HttpResponse carry_out(const Context& context, Operation operation, bool dry_run, Work work) {
  Outcome outcome;
  const auto tell = [&] {
    operation.count = outcome.changed;
    if (!dry_run) context.audit.tell(operation);
  };
  try {
    context.stores.use([&](IEventRepository& store) { return work(store, outcome), true; });
  } catch (...) {
    tell();
    throw;
  }
  tell();
  Json answer{{"changed", outcome.changed},
              {"dry_run", dry_run},
              {"more", outcome.more},
              {"refused", std::move(outcome.refused)}};
  if (outcome.expired) answer["expired"] = *outcome.expired;
  return json_response(answer.dump(-1, ' ', false, Json::error_handler_t::replace));
}

void change(ManualChange manual, const Choice& choice, Outcome& outcome) {
  for (const std::string& number : choice.numbers) {
    const std::string why = manual.one(number, choice.search.subscription);
    if (why.empty())
      ++outcome.changed;
    else
      outcome.refused.push_back({{"event_no", number}, {"reason", why}});
  }
  if (choice.numbers.empty()) {
    outcome.changed =
        manual.matching(choice.search, kMostChanges, [&outcome](std::size_t changed) { outcome.changed = changed; });
    outcome.more = outcome.changed == kMostChanges;
  }
  manual.finish();
}

HttpResponse change_by_hand(const Context& context, const Call& call, Command command,
                            std::initializer_list<std::string_view> known) {
  const bool cancels = command == Command::cancel;
  Json body = read_object(call.request.body, known);
  Choice choice = read_choice(context, body);
  const Fields rest = flat_fields(body);
  check_names(rest, known);
  const std::string reason = read_text(rest, "reason").value_or(kReasonByHand);
  const bool dry_run = read_flag(rest, "dry_run");
  if (const auto name = read_text(rest, "subscription")) {
    context.stores.use([&](IEventRepository& store) { return apply_subscription(*name, store, choice.search), true; });
    Json told = Json::parse(choice.text);
    told["subscription"] = *name;
    choice.text = told.dump();
  }
  return carry_out(context, {call.caller.name, cancels ? "cancel" : "retry", choice.text}, dry_run,
                   [&](IEventRepository& store, Outcome& outcome) {
                     change({store, {command, reason, dry_run}}, choice, outcome);
                   });
}

HttpResponse retry(const Context& context, const Call& call) {
  return change_by_hand(context, call, Command::requeue, {"event_no", "filter", "all", "subscription", "dry_run"});
}

HttpResponse cancel(const Context& context, const Call& call) {
  return change_by_hand(context, call, Command::cancel,
                        {"event_no", "filter", "all", "subscription", "dry_run", "reason"});
}

HttpResponse archive(const Context& context, const Call& call) {
  const Fields parameters = read_body(call.request.body, {"older_than"});
  const std::string age = read_text(parameters, "older_than").value_or("");
  if (!parse_duration(age)) throw ConfigError("parameter older_than: say a duration, such as 12h or 7d");
  return carry_out(context, {call.caller.name, "archive", Json{{"older_than", age}}.dump()}, false,
                   [&age](IEventRepository& store, Outcome& outcome) {
                     if constexpr (kWithSubscriptions) outcome.expired = expire_deliveries(store);
                     const Timestamp before = resolve_time(age, store.now());
                     for (std::size_t count = 1; count > 0 && outcome.changed < kMostChanges;)
                       outcome.changed += count = store.archive(before, kArchiveBatch);
                     outcome.more = outcome.changed == kMostChanges;
                   });
}

constexpr auto kOperateEndpoints = std::to_array<Endpoint>({
    {"POST", "/api/v1/retry", Role::operate, retry},
    {"POST", "/api/v1/cancel", Role::operate, cancel},
    {"POST", "/api/v1/archive", Role::operate, archive},
});

}  // namespace

std::span<const Endpoint> operate_endpoints() { return kOperateEndpoints; }

}  // namespace waybill::cli::api
