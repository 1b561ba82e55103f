// The HTTP API's endpoints under /api/v1/subscriptions. The role `read` sees subscriptions without their secrets. The
// role `manage` changes them, and each change goes to the audit log.

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "api/api.hpp"
#include "api/parameters.hpp"
#include "features/subscriptions/address.hpp"
#include "features/subscriptions/fields.hpp"
#include "features/subscriptions/listing.hpp"
#include "features/subscriptions/report.hpp"
#include "features/subscriptions/sample.hpp"
#include "output/route_json.hpp"
#include "waybill/transports/subscription_manager.hpp"

namespace waybill::cli::api {
namespace {

using SaveResult = SubscriptionManager::SaveResult;

/// A missing body counts as an empty object.
nlohmann::json subscription_body(const Call& call) {
  constexpr int kMaxBodyNestingDepth = 32;  // Values are copied by recursion.
  const std::string& text = call.request.body;
  if (text.size() > server::HttpServerOptions::kShortBody) throw ConfigError("the body has more than 64 KiB");
  const auto check_depth = [](int depth, nlohmann::json::parse_event_t /*event*/, const nlohmann::json& /*part*/) {
    if (depth > kMaxBodyNestingDepth) throw ConfigError("the body is nested too deeply");
    return true;
  };
  nlohmann::json body = nlohmann::json::parse(text.empty() ? "{}" : text, check_depth, false);
  if (!body.is_object()) throw ConfigError("the body must be a JSON object");
  return body;
}

Fields subscription_parameters(const Call& call, Names known) {
  return read_body(call.request.body.empty() ? "{}" : call.request.body, known);
}

/// Removes the signing secret from the body, and returns it. The result is nullopt if the body has none, so that one is
/// generated where needed, and an empty text for `"secret": false`, which turns signing off.
SubscriptionManager::Secret extract_secret(nlohmann::json& body) {
  const nlohmann::json secret = body.value("secret", nlohmann::json{});
  body.erase("secret");
  if (secret.is_null()) return std::nullopt;
  if (secret == false) return "";
  if (!secret.is_string() || secret == "") throw ConfigError("secret: must be a text of your own, or false for none");
  return secret.get<std::string>();
}

template <class Work>
auto with_manager(const Context& context, const Work& work) {
  return context.stores.use([&](IEventRepository& store) {
    SubscriptionManager manager{store, context.transports, context.destinations};
    return work(manager);
  });
}

/// Wraps an endpoint that takes no query parameters, and turns its SubscriptionRefusal into HTTP 404 or 409.
template <HttpResponse (*kAnswer)(const Context&, const Call&)>
HttpResponse answer_or_refuse(const Context& context, const Call& call) {
  try {
    check_names(call.request.query, {});
    return kAnswer(context, call);
  } catch (const SubscriptionRefusal& refusal) {
    using Reason = SubscriptionRefusal::Reason;
    if (refusal.reason() == Reason::not_found) return error_response(404, "no_such_subscription", refusal.what());
    return error_response(409, refusal.reason() == Reason::name_taken ? "name_taken" : "configured", refusal.what());
  }
}

/// Returns the subscriptions with their definitions and destination states read from the store now, so that a change
/// shows at once. Their backlogs come from the last background count, whose time is 0 before the first one.
StoreCounts current_subscription_counts(const Context& context) {
  StoreCounts counts;
  if (const auto figures = context.figures.latest()) {
    counts.time = figures->time;
    counts.subscriptions = figures->subscriptions;
  }
  return context.stores.use([&](IEventRepository& store) {
    StoreCounts renewed = counts;
    // any() throws if the account may not read subscriptions. A view of the whole store would leave them out silently,
    // but these endpoints must report the error.
    if (!Subscriptions{store}.any()) return StoreCounts{};
    renew_subscriptions(store, renewed);
    return renewed;
  });
}

/// Returns the JSON of each subscription. One has counts only if the last count has included it.
nlohmann::ordered_json subscription_entries(const Context& context, const StoreCounts& counts, const Caller& caller) {
  auto list = nlohmann::ordered_json::array();
  if (counts.subscriptions.empty()) return list;
  const StoreHealth health = context.stores.use([&](IEventRepository& store) { return read_health(store, counts); });
  for (const SubscriptionStats& one : counts.subscriptions) {
    const bool is_counted = counts.time != Timestamp{} && counts.time >= one.created;
    nlohmann::ordered_json entry =
        subscription_json(one.subscription, is_counted ? &one : nullptr, is_counted ? counts.time : SystemClock{}.now(),
                          caller.may(Role::manage));
    split_off_options(entry);
    entry["status"] = to_string(health.subscriptions[list.size()].status);
    list.push_back(std::move(entry));
  }
  return list;
}

HttpResponse list_subscriptions(const Context& context, const Call& call) {
  const Fields& query = call.request.query;
  check_names(query, {"search", "limit", "offset"});
  const SubscriptionQuery listing{read_text(query, "search").value_or(""), read_number(query, "offset", {0, SIZE_MAX}),
                                  read_number(query, "limit", {0, SIZE_MAX})};
  StoreCounts counts = current_subscription_counts(context);
  const std::size_t total =
      query.empty() ? counts.subscriptions.size() : filter_sort_and_paginate(counts.subscriptions, listing);
  nlohmann::ordered_json answer{{"subscriptions", subscription_entries(context, counts, call.caller)}};
  if (!query.empty()) answer["total"] = total;
  if (call.caller.may(Role::manage)) answer["allow_destination"] = context.destinations.globs();
  return object_response(answer);
}

Subscription subscription_of_call(const Context& context, const Call& call) {
  return context.stores.use([&](IEventRepository& store) { return subscription_named(store, call.arguments.front()); });
}

HttpResponse show_subscription(const Context& context, const Call& call) {
  StoreCounts counts = current_subscription_counts(context);
  std::erase_if(counts.subscriptions, [&](const auto& one) { return one.subscription.name != call.arguments.front(); });
  // This refuses the name, unless the subscription has been added just now.
  if (counts.subscriptions.empty()) counts = {.subscriptions = {{.subscription = subscription_of_call(context, call)}}};
  return object_response(subscription_entries(context, counts, call.caller).front());
}

/// Writes the subscription's name and `audited` to the audit log, and answers with the saved subscription.
HttpResponse answer_saved(const Context& context, const Call& call, std::string_view operation, const SaveResult& saved,
                          const nlohmann::ordered_json& audited = nlohmann::ordered_json::object()) {
  nlohmann::ordered_json line{{"subscription", saved.subscription.name}};
  line.update(audited);
  context.audit.tell({call.caller.name, operation, json_text(line), saved.changed ? 1U : 0U});
  nlohmann::ordered_json answer = subscription_json(saved.subscription, nullptr, SystemClock{}.now(), true);
  split_off_options(answer);
  answer["changed"] = saved.changed;
  if (!saved.generated_secret.empty()) answer["secret"] = saved.generated_secret;
  return object_response(answer);
}

/// Returns the fields that the request has set, for the audit log. The values come from the saved subscription in its
/// redacted form and not from the request, because a URL and a template may hold a secret.
nlohmann::ordered_json audited_fields(const nlohmann::json& body, const SubscriptionManager::Secret& secret,
                                      const Subscription& subscription) {
  auto audited = nlohmann::ordered_json::object();
  nlohmann::ordered_json fields = subscription_fields(subscription, false);
  split_off_options(fields);
  for (const auto& [key, value] : fields.items())
    if (key != "name" && body.contains(key)) audited[key] = value;
  if (body.contains("from")) audited["from"] = body["from"];
  if (secret) audited["signed"] = !secret->empty();
  return audited;
}

HttpResponse add_subscription(const Context& context, const Call& call) {
  nlohmann::json body = subscription_body(call);
  const SubscriptionManager::Secret secret = extract_secret(body);
  const Subscription subscription = read_subscription(with_options_in_url(body, ""));
  const SaveResult saved = context.stores.use([&](IEventRepository& store) {
    return SubscriptionManager{store, context.transports, context.destinations}.add(
        subscription, read_subscription_start(body, store.now()), secret);
  });
  HttpResponse response =
      answer_saved(context, call, "subscriptions add", saved, audited_fields(body, secret, saved.subscription));
  response.status = 201;
  return response;
}

HttpResponse change_subscription(const Context& context, const Call& call) {
  nlohmann::json body = subscription_body(call);
  const SubscriptionManager::Secret secret = extract_secret(body);
  const std::string& name = call.arguments.front();
  require_changeable(body, name);
  const auto edit = [&](Subscription& one) { apply_subscription_fields(with_options_in_url(body, one.to), one); };
  const SaveResult saved =
      with_manager(context, [&](SubscriptionManager& manager) { return manager.change(name, edit, secret); });
  return answer_saved(context, call, "subscriptions change", saved, audited_fields(body, secret, saved.subscription));
}

HttpResponse remove_subscription(const Context& context, const Call& call) {
  return answer_saved(context, call, "subscriptions remove", with_manager(context, [&](SubscriptionManager& manager) {
                        return manager.remove(call.arguments.front());
                      }));
}

HttpResponse pause_subscription(const Context& context, const Call& call) {
  const std::string reason = read_text(subscription_parameters(call, {"reason"}), "reason").value_or("");
  const SaveResult saved = with_manager(context, [&](SubscriptionManager& manager) {
    return manager.pause_or_resume(call.arguments.front(), {.by = call.caller.name, .reason = reason});
  });
  return answer_saved(context, call, "subscriptions pause", saved, {{"reason", reason}});
}

HttpResponse resume_subscription(const Context& context, const Call& call) {
  (void)subscription_parameters(call, {});
  const SaveResult saved = with_manager(context, [&](SubscriptionManager& manager) {
    return manager.pause_or_resume(call.arguments.front(),
                                   {.kind = DestinationCommand::Kind::resume, .by = call.caller.name});
  });
  return answer_saved(context, call, "subscriptions resume", saved);
}

HttpResponse rotate_subscription_secret(const Context& context, const Call& call) {
  const Fields body = subscription_parameters(call, {"overlap", "secret"});
  const Duration overlap = parse_secret_overlap(read_text(body, "overlap"));
  const SaveResult saved = with_manager(context, [&](SubscriptionManager& manager) {
    return manager.rotate(call.arguments.front(), overlap, read_text(body, "secret"));
  });
  return answer_saved(context, call, "subscriptions rotate", saved, {{"overlap", format_duration(overlap)}});
}

HttpResponse test_subscription(const Context& context, const Call& call) {
  const nlohmann::json body = subscription_body(call);
  for (const auto& member : body.items()) check_names({{member.key(), "any value"}}, {"payload"});
  const Subscription subscription = subscription_of_call(context, call);
  const std::string payload = body.contains("payload") ? body["payload"].dump() : kTestEventPayload;
  const nlohmann::ordered_json result =
      test_delivery_json(send_test_event(subscription, payload, context.transports, context.destinations));
  const nlohmann::ordered_json audited{
      {"subscription", subscription.name}, {"to", redacted_destination(subscription)}, {"outcome", result["outcome"]}};
  context.audit.tell({call.caller.name, "subscriptions test", json_text(audited), 0});
  return object_response(result);
}

HttpResponse replay_to_subscription(const Context& context, const Call& call) {
  nlohmann::ordered_json events;
  ChangeRequest request = read_change(context, call.request.body, {"event_no", "filter", "all", "dry_run"}, events);
  const Subscription subscription = subscription_of_call(context, call);
  Operation operation{call.caller.name, "replay", json_text({{"subscription", subscription.name}, {"events", events}})};
  request.progress = [&](std::size_t queued) { operation.count = queued; };
  try {
    operation.count =
        context.stores.use([&](IEventRepository& store) { return replay_events(store, subscription, request); });
  } catch (const StorageError&) {
    if (!request.dry_run) context.audit.tell(operation);  // Some may have been queued.
    throw;
  }
  if (!request.dry_run) context.audit.tell(operation);
  return object_response({{"queued", operation.count}, {"dry_run", request.dry_run}});
}

/// A Load names the thread pool that runs a request, and the bytes that the request may need. Tests and replays have a
/// pool each, so a destination that hangs, or a long replay, holds up only requests of its own kind.
server::Load worker_load_of_test_delivery(const HttpRequest& /*request*/) { return {"samples", std::size_t{1} << 20U}; }
server::Load worker_load_of_replay(const HttpRequest& /*request*/) { return {"replays", std::size_t{4} << 20U}; }

constexpr auto kSubscriptionEndpoints = std::to_array<Endpoint>({
    {"GET", "/api/v1/subscriptions", Role::read, list_subscriptions},
    {"POST", "/api/v1/subscriptions", Role::manage, answer_or_refuse<add_subscription>},
    {"POST", "/api/v1/subscriptions/{name}/pause", Role::manage, answer_or_refuse<pause_subscription>},
    {"POST", "/api/v1/subscriptions/{name}/resume", Role::manage, answer_or_refuse<resume_subscription>},
    {"POST", "/api/v1/subscriptions/{name}/rotate", Role::manage, answer_or_refuse<rotate_subscription_secret>},
    {"POST", "/api/v1/subscriptions/{name}/test", Role::manage, answer_or_refuse<test_subscription>, nullptr,
     worker_load_of_test_delivery},
    {"POST", "/api/v1/subscriptions/{name}/replay", Role::manage, answer_or_refuse<replay_to_subscription>, nullptr,
     worker_load_of_replay},
    {"GET", "/api/v1/subscriptions/{name}", Role::read, answer_or_refuse<show_subscription>},
    {"PATCH", "/api/v1/subscriptions/{name}", Role::manage, answer_or_refuse<change_subscription>},
    {"DELETE", "/api/v1/subscriptions/{name}", Role::manage, answer_or_refuse<remove_subscription>},
});

}  // namespace

std::span<const Endpoint> subscription_endpoints() { return kSubscriptionEndpoints; }

}  // namespace waybill::cli::api
