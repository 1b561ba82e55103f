// What an operator does by hand. Each call changes a bounded number of events, and the audit log is told.

#include <nlohmann/json.hpp>

#include "../arguments.hpp"
#include "../manual_change.hpp"
#include "api.hpp"
#include "parameters.hpp"
#include "waybill/error.hpp"

namespace waybill::cli::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kMostChanges = 10000;  // changed by one call
constexpr std::size_t kMostNumbers = 1000;   // each is a transaction of its own
constexpr std::size_t kArchiveBatch = 1000;
// Far more than any call has. Objects are searched key by key, and values copied by recursion.
constexpr std::size_t kMostBodyKeys = 100;
constexpr std::size_t kMostBodyParts = 4 * kMostNumbers;
constexpr int kDeepestBody = 8;

struct Outcome {
  std::size_t changed{0};
  bool more{false};
  Json refused = Json::array();  ///< of numbers: which were not changed, and why
};

/// Stops reading at the first key that is not `known`, and where the body can't be a call any more.
Json read_object(const std::string& text, std::initializer_list<std::string_view> known) {
  std::size_t keys = 0;
  std::size_t parts = 0;
  const auto check_part = [&](int depth, Json::parse_event_t event, const Json& part) {
    const bool is_key = event == Json::parse_event_t::key;
    if (is_key && depth == 1) check_names({{part.get<std::string>(), "any value"}}, known);
    if (is_key && ++keys > kMostBodyKeys) throw ConfigError("the body has more keys than there are parameters");
    if (depth > kDeepestBody) throw ConfigError("the body is nested more deeply than any parameter");
    if (++parts > kMostBodyParts)
      throw ConfigError("the body has too many values; at most " + std::to_string(kMostNumbers) + " numbers a call");
    return true;
  };
  Json object = Json::parse(text, check_part, false);
  if (!object.is_object()) throw ConfigError("the body must be a JSON object");
  return object;
}

/// Out of the object; null when it is not there.
Json take(Json& object, const char* name) {
  Json value = object.value(name, Json{});
  object.erase(name);
  return value;
}

/// Texts, numbers, true and false, and arrays of them, each value as one field of that name.
Fields fields_of(const Json& object) {
  Fields fields;
  for (const auto& [name, value] : object.items())
    for (const Json& one : value.is_array() ? value : Json::array({value})) {
      if (one.is_structured() || one.is_null())
        throw ConfigError("parameter " + name + ": must be a text, a number, true or false");
      fields.emplace_back(name, one.is_string() ? one.get<std::string>() : one.dump());
    }
  return fields;
}

/// The events that a body means: by number, by filter, or all of them.
struct Choice {
  std::vector<std::string> numbers;
  Search search;
  std::string text;  ///< JSON, for the audit log
};

Choice read_choice(const Context& context, Json& body) {
  Json said = Json::object();
  for (const char* name : {"event_no", "filter", "all"})
    if (Json value = take(body, name); !value.is_null()) said[name] = std::move(value);
  Choice choice;
  Fields conditions;
  if (said.contains("event_no"))
    for (auto& [name, text] : fields_of(said)) choice.numbers.push_back(std::move(text));
  else if (said.contains("filter") && said["filter"].is_object())
    conditions = fields_of(said["filter"]);
  const bool all = said.contains("all") && said["all"] == true;
  if (said.size() != 1 || (choice.numbers.empty() && conditions.empty() && !all))
    throw ConfigError(R"(which events? Say one of "event_no":["…"], "filter":{"status":"dead"} and "all":true)");
  if (choice.numbers.size() > kMostNumbers)
    throw ConfigError("parameter event_no: at most " + std::to_string(kMostNumbers) + " numbers a call");
  check_names(conditions, {}, true);
  choice.search = read_search(conditions, context);
  choice.text = (conditions.empty() ? said : said["filter"]).dump(-1, ' ', false, Json::error_handler_t::replace);
  return choice;
}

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
  return json_response(Json{{"changed", outcome.changed},
                            {"dry_run", dry_run},
                            {"more", outcome.more},
                            {"refused", std::move(outcome.refused)}}
                           .dump(-1, ' ', false, Json::error_handler_t::replace));
}

void change(ManualChange manual, const Choice& choice, Outcome& outcome) {
  for (const std::string& number : choice.numbers) {
    const std::string why = manual.one(number);
    if (why.empty())
      ++outcome.changed;
    else
      outcome.refused.push_back({{"event_no", number}, {"reason", why}});
  }
  if (!choice.numbers.empty()) return;
  outcome.changed =
      manual.matching(choice.search, kMostChanges, [&outcome](std::size_t changed) { outcome.changed = changed; });
  outcome.more = outcome.changed == kMostChanges;
}

HttpResponse change_by_hand(const Context& context, const Call& call, Command command,
                            std::initializer_list<std::string_view> known) {
  const bool cancels = command == Command::cancel;
  Json body = read_object(call.request.body, known);
  const Choice choice = read_choice(context, body);
  const Fields rest = fields_of(body);
  check_names(rest, known);
  const std::string reason = read_text(rest, "reason").value_or(kReasonByHand);
  const bool dry_run = read_flag(rest, "dry_run");
  return carry_out(context, {call.caller.name, cancels ? "cancel" : "retry", choice.text}, dry_run,
                   [&](IEventRepository& store, Outcome& outcome) {
                     change({store, {command, reason, dry_run}}, choice, outcome);
                   });
}

HttpResponse retry(const Context& context, const Call& call) {
  return change_by_hand(context, call, Command::requeue, {"event_no", "filter", "all", "dry_run"});
}

HttpResponse cancel(const Context& context, const Call& call) {
  return change_by_hand(context, call, Command::cancel, {"event_no", "filter", "all", "dry_run", "reason"});
}

HttpResponse archive(const Context& context, const Call& call) {
  const Fields parameters = read_body(call.request.body, {"older_than"});
  const std::string age = read_text(parameters, "older_than").value_or("");
  if (!parse_duration(age)) throw ConfigError("parameter older_than: say a duration, such as 12h or 7d");
  return carry_out(context, {call.caller.name, "archive", Json{{"older_than", age}}.dump()}, false,
                   [&age](IEventRepository& store, Outcome& outcome) {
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

Fields read_body(const std::string& body, std::initializer_list<std::string_view> known) {
  Fields parameters = fields_of(read_object(body, known));
  check_names(parameters, known);
  return parameters;
}

std::span<const Endpoint> operate_endpoints() { return kOperateEndpoints; }

}  // namespace waybill::cli::api
