// The verb `waybill subscriptions`, which adds, changes, lists, pauses, tests and removes subscriptions while relays
// run.
//
// The action is a positional argument, not a subcommand. So all flags are declared for all actions, from the table
// kSubscriptionFlags, and their values are collected as texts. The same table then serves to refuse a flag that is not
// for the action, and to narrow the help. SubscriptionManager, which the HTTP API uses too, makes the changes.

#include "features/subscriptions/subscriptions_verb.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <map>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "core/internal/text_file.hpp"
#include "features/subscriptions/fields.hpp"
#include "features/subscriptions/listing.hpp"
#include "features/subscriptions/report.hpp"
#include "features/subscriptions/sample.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verbs/control.hpp"
#include "waybill/transports/subscription_manager.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kSubscriptionsExamples =
    R"(Each subscription gets its own delivery of every event that it selects. Subscriptions are kept in the store,
where running relays find them; a relay delivers only to URLs that its --allow-destination allows.

  add NAME      needs --to. A webhook gets a secret that signs its requests, and that is shown this once
  change NAME   sets the fields that are given; what is queued stays
  list [NAME]   all with their statistics, the troubled ones first, or every field of one; never a secret
  pause NAME    its events wait, and no attempt is counted; resume NAME lets them go
  test NAME     sends a sample event from here and shows the answer; needs --allow-destination
  rotate NAME   makes a new secret; for --overlap, requests are signed with the old one too
  remove NAME   removes the subscription and its unfinished deliveries

A subscription that a relay's configuration file defines can be paused, replayed and removed. This command reads a
subscription's settings, such as --to and --retry, only from its flags, never from --config or the environment.

Exit status: 1 when the name is unknown or taken, or the sample was not delivered.

Examples:
  waybill subscriptions add billing --store sqlite:events.db --to https://billing.example/hook --topic 'order.*'
  waybill subscriptions change billing --store sqlite:events.db --where 'payload.region=eu-*' --unset max-age
  waybill subscriptions test billing --store sqlite:events.db --allow-destination https://billing.example
  waybill subscriptions list --store sqlite:events.db --search billing --limit 20
  waybill subscriptions list --store sqlite:events.db --json)";

struct SubscriptionFlag {
  const char* name;
  const char* value_type_name;  ///< The type is nullptr for a flag without a value.
  std::string_view actions;     ///< The actions that accept the flag, separated by blanks.
  const char* help;
  bool is_repeatable{false};
};

constexpr std::string_view kAddAndChangeActions = "add change";

/// A flag that is named like a key of fields.hpp sets that field.
constexpr auto kSubscriptionFlags = std::to_array<SubscriptionFlag>({
    {"to", "URL", kAddAndChangeActions, "where the subscription's events go"},
    {"topic", "GLOB", kAddAndChangeActions, "subscribe to these topics; repeat for more; default: all", true},
    {"type", "GLOB", kAddAndChangeActions, "these event types", true},
    {"channel", "GLOB", kAddAndChangeActions, "these channels", true},
    {"aggregate-type", "GLOB", kAddAndChangeActions, "these aggregate types", true},
    {"where", "MEMBER=GLOB", kAddAndChangeActions,
     "only events whose payload or headers match, as in payload.customer.tier=gold or headers.tenant=eu-*; all "
     "conditions must hold",
     true},
    {"fields", "MEMBERS", kAddAndChangeActions, "send only these members of the payload, with commas between them",
     true},
    {"template", "TEXT", kAddAndChangeActions, "Mustache template that renders what is sent in place of the payload"},
    {"template-file", "FILE", kAddAndChangeActions,
     "as --template, from a file; the file is read now, and its text is stored"},
    {"header", "'NAME: VALUE'", kAddAndChangeActions,
     "sent with each request; repeat for more. 'NAME: ***' keeps the value that is stored for NAME", true},
    {"header-file", "FILE", kAddAndChangeActions,
     "as --header, one on each line of a file; the file is read now, and its headers are stored"},
    {"bearer-token", "TOKEN", kAddAndChangeActions, "sent as Authorization: Bearer TOKEN"},
    {"token-file", "FILE", kAddAndChangeActions,
     "as --bearer-token, from a file; the file is read now, and its token is stored"},
    {"retry", "POLICY", kAddAndChangeActions,
     "the delays between the attempts at a delivery, written as for `relay --retry`"},
    {"attempts", "N", kAddAndChangeActions,
     "the number of failed attempts after which a delivery is dead; default: those of the retry policy, else 12 for a "
     "webhook, else the event's "
     "max_retry_count"},
    {"rate", "RATE", kAddAndChangeActions, "the rate limit in events, such as 100/s or 600/m"},
    {"breaker", "FIRST,LONGEST", kAddAndChangeActions,
     "the circuit breaker's first and longest pause while the destination is down, such as 1s,30s"},
    {"deadline", "DURATION", kAddAndChangeActions, "time limit for delivering one batch"},
    {"order", "ORDER:{none,aggregate}", kAddAndChangeActions,
     "none, or aggregate: deliver the events of each aggregate in order; default: the relay's --order"},
    {"dead-head", "RULE:{block,skip}", kAddAndChangeActions,
     "with --order aggregate: whether later deliveries of the aggregate wait behind a dead delivery"},
    {"on-dead", "RULE:{keep,cancel}", kAddAndChangeActions, "what becomes of a dead delivery; default: keep"},
    {"max-age", "DURATION", kAddAndChangeActions,
     "cancel a delivery, even a dead one, that is still unfinished at this age, counted from when it was queued or, if "
     "later, from its scheduled time; default: never"},
    {"pause-after", "DURATION", kAddAndChangeActions,
     "pause a destination that has been down this long, until it is back; default: never"},
    {"every", "DURATION", kAddAndChangeActions,
     "when all that is due has been sent, rest for this long; default: send each event at once"},
    {"from", "START", "add",
     "where the subscription begins: now (the default), start (the oldest event kept), or a time"},
    {"unset", "FIELD", "change", "restores a setting's default; `--unset rate` undoes --rate", true},
    {"secret-file", "FILE", "add change rotate",
     "sign webhook requests with the secret (whsec_...) in this file, instead of a generated one"},
    {"no-secret", nullptr, kAddAndChangeActions, "do not sign webhook requests"},
    {"search", "TEXT", "list", "only those that have this text in their name, URL or filter"},
    {"limit", "N", "list",
     "at most N subscriptions; default: all. --json sorts by name unless --search, --limit or --offset is given"},
    {"offset", "N", "list", "skip the first N"},
    {"overlap", "DURATION", "rotate", "how long requests are also signed with the old secret; default: 24h"},
    {"reason", "TEXT", "pause", "a note on why you pause, shown wherever the pause is reported"},
    {"payload", "JSON", "test", "the payload of the sample event"},
});

struct SubscriptionsOptions {
  std::string action;
  std::string name;
  /// The values of each flag that is on the command line, by its name without the leading dashes.
  std::map<std::string, std::vector<std::string>> flag_values;
  std::vector<std::string> allowed_destinations;
};

std::string with_character_replaced(std::string text, char old_one, char new_one) {
  std::replace(text.begin(), text.end(), old_one, new_one);
  return text;
}

class SubscriptionsJob {
 public:
  SubscriptionsJob(const SubscriptionsOptions& options, const Session& session)
      : options_(options),
        session_(session),
        allowed_destinations_(options.allowed_destinations),
        store_(session.open(options.action == "list" || options.action == "test" ? OpenMode::read_only
                                                                                 : OpenMode::read_write)),
        manager_(*store_, session.transports,
                 allowed_destinations_.empty() ? std::nullopt : std::optional(allowed_destinations_)) {}

  int run();

 private:
  using SaveResult = SubscriptionManager::SaveResult;

  [[nodiscard]] const std::string* flag_value(const std::string& name) const {
    const auto found = options_.flag_values.find(name);
    return found == options_.flag_values.end() ? nullptr : &found->second.back();
  }
  [[nodiscard]] nlohmann::json fields_from_flags() const;
  [[nodiscard]] SubscriptionManager::Secret secret_from_flags() const;
  [[nodiscard]] std::size_t count_flag_value(const std::string& name) const;
  int list();
  int test();
  int add();
  int change();
  int rotate();
  int print_save_result(const SaveResult& saved, const std::string& sentence);

  const SubscriptionsOptions& options_;
  const Session& session_;
  const AllowedDestinations allowed_destinations_;
  const std::unique_ptr<IEventRepository> store_;
  SubscriptionManager manager_;
};

/// Turns the flags into the JSON object of fields that the HTTP API takes too. A null restores a field's default.
nlohmann::json SubscriptionsJob::fields_from_flags() const {
  const std::vector<std::string> keys = subscription_keys();
  nlohmann::json fields{{"name", options_.name}};
  for (const auto& [name, values] : options_.flag_values)
    if (const std::string key = with_character_replaced(name, '-', '_');
        std::find(keys.begin(), keys.end(), key) != keys.end())
      fields[key] = values.size() == 1 ? nlohmann::json(values.front()) : nlohmann::json(values);
  if (const std::string* file = flag_value("template-file")) {
    if (fields.contains("template")) throw ConfigError("give either --template or --template-file, not both");
    std::string text = read_text_file(*file, "--template-file");
    text.erase(text.find_last_not_of('\n') + 1);
    if (text.empty()) throw ConfigError("--template-file: the file is empty");
    fields["template"] = text;
  }
  if (const std::string* file = flag_value("header-file")) {
    std::vector<std::string> lines = read_setting_lines(*file, "--header-file");
    if (flag_value("header") != nullptr)
      lines.insert(lines.end(), options_.flag_values.at("header").begin(), options_.flag_values.at("header").end());
    fields["header"] = lines;
  }
  if (const std::string* file = flag_value("token-file"))
    if (!fields.emplace("bearer_token", read_setting_lines(*file, "--token-file").front()).second)
      throw ConfigError("give either --bearer-token or --token-file, not both");
  if (flag_value("unset") == nullptr) return fields;
  for (const std::string& name : options_.flag_values.at("unset"))
    if (!fields.emplace(with_character_replaced(name, '-', '_'), nullptr).second)
      throw ConfigError("--unset " + name + ": it is given a value, too");
  return fields;
}

SubscriptionManager::Secret SubscriptionsJob::secret_from_flags() const {
  const std::string* file = flag_value("secret-file");
  if (file != nullptr && flag_value("no-secret") != nullptr)
    throw ConfigError("give either --secret-file or --no-secret, not both");
  if (file == nullptr) return flag_value("no-secret") != nullptr ? SubscriptionManager::Secret{""} : std::nullopt;
  std::string text = read_text_file(*file, "--secret-file");
  text.erase(text.find_last_not_of(" \t\n") + 1);
  if (text.empty()) throw ConfigError("--secret-file: the file is empty");
  return text;
}

std::size_t SubscriptionsJob::count_flag_value(const std::string& name) const {
  std::size_t value = 0;
  if (const std::string* text = flag_value(name))
    if (const std::string problem = read_count(*text, {0, SIZE_MAX}, value); !problem.empty())
      throw ConfigError("--" + name + ": " + problem);
  return value;
}

int SubscriptionsJob::list() {
  const SubscriptionQuery listing{flag_value("search") != nullptr ? *flag_value("search") : "",
                                  count_flag_value("offset"), count_flag_value("limit")};
  if (!options_.name.empty()) (void)subscription_named(*store_, options_.name);
  std::vector<SubscriptionStats> all = Subscriptions{*store_}.stats();
  std::erase_if(all, [&](const auto& one) { return !options_.name.empty() && one.subscription.name != options_.name; });
  const bool has_any = !all.empty();
  const std::size_t total =
      session_.common.json && options_.flag_values.empty() ? all.size() : filter_sort_and_paginate(all, listing);
  const Timestamp now = store_->now();
  if (session_.common.json)
    for (const SubscriptionStats& one : all)
      print_json_line(json_text(subscription_json(one.subscription, &one, now, true)));
  else if (all.empty())
    session_.tell(has_any ? "subscriptions: none is on this page; " + counted(total, "subscription") + " found"
                          : "subscriptions: there are none; `waybill subscriptions add NAME --to URL` makes one");
  else if (options_.name.empty())
    print_subscriptions(all, *store_);
  else
    print_subscription(all.front(), now, *store_);
  if (const std::size_t shown = listing.offset + all.size(); !all.empty() && shown < total)
    session_.tell("subscriptions: " + std::to_string(total - shown) + " more; --offset " + std::to_string(shown) +
                  " shows the next ones");
  return kDone;
}

int SubscriptionsJob::test() {
  const std::string* payload = flag_value("payload");
  const TestDeliveryResult result =
      send_test_event(subscription_named(*store_, options_.name), payload != nullptr ? *payload : kTestEventPayload,
                      session_.transports, allowed_destinations_);
  if (session_.common.json) {
    print_json_line(json_text(test_delivery_json(result)));
  } else {
    for (const std::string& line : result.http_transcript) print_line(safe_text(line));
    print_line(safe_text(result.event_no + ": " + test_delivery_summary(result)));
  }
  return result.outcome.kind == Outcome::Kind::delivered ? kDone : kFailed;
}

int SubscriptionsJob::add() {
  const nlohmann::json fields = fields_from_flags();
  const SubscriptionManager::Secret secret = secret_from_flags();
  const Subscription subscription = read_subscription(fields);
  return print_save_result(manager_.add(subscription, read_subscription_start(fields, store_->now()), secret),
                           "is added");
}

int SubscriptionsJob::change() {
  const nlohmann::json fields = fields_from_flags();
  require_changeable(fields, options_.name);
  const auto edit = [&](Subscription& one) { apply_subscription_fields(fields, one); };
  const SaveResult saved = manager_.change(options_.name, edit, secret_from_flags());
  return print_save_result(saved, saved.changed ? "is changed" : "is unchanged");
}

int SubscriptionsJob::rotate() {
  const std::string* text = flag_value("overlap");
  const SaveResult saved = manager_.rotate(
      options_.name, parse_secret_overlap(text != nullptr ? std::optional{*text} : std::nullopt), secret_from_flags());
  const Subscription& rotated = saved.subscription;
  if (rotated.old_secret.empty()) return print_save_result(saved, "has a new secret, and no other signs");
  return print_save_result(
      saved, "has a new secret; the old one signs too until " + format_short(rotated.old_secret_until) + " UTC");
}

int SubscriptionsJob::print_save_result(const SaveResult& saved, const std::string& sentence) {
  const std::string glob = flag_value("to") != nullptr ? glob_for_destination(saved.subscription.to) : "";
  if (session_.common.json) {
    nlohmann::ordered_json object = subscription_json(saved.subscription, nullptr, store_->now(), true);
    object["changed"] = saved.changed;
    if (!saved.generated_secret.empty()) object["secret"] = saved.generated_secret;
    if (!glob.empty()) object["allow_destination"] = glob;
    print_json_line(json_text(object));
    return kDone;
  }
  print_line(options_.name + " " + sentence);
  if (!saved.generated_secret.empty()) print_line("secret, shown this once: " + saved.generated_secret);
  if (!glob.empty()) print_line("its relay needs: --allow-destination " + shell_word(glob));
  return kDone;
}

int SubscriptionsJob::run() {
  const std::string& action = options_.action;
  const std::string& name = options_.name;
  if (action == "list") return list();
  if (action == "test") return test();
  if (action == "rotate") return rotate();
  if (action == "add") return add();
  if (action == "change") return change();
  if (action == "pause") {
    const SaveResult saved = manager_.pause_or_resume(
        name, {.by = operator_name(), .reason = flag_value("reason") != nullptr ? *flag_value("reason") : ""});
    return print_save_result(saved, saved.changed ? "is paused" : "was paused already");
  }
  if (action == "resume") {
    const SaveResult saved =
        manager_.pause_or_resume(name, {.kind = DestinationCommand::Kind::resume, .by = operator_name()});
    return print_save_result(saved, saved.changed ? "is resumed" : "was not paused");
  }
  const SaveResult saved = manager_.remove(name);
  return print_save_result(saved, saved.subscription.configured
                                      ? "is removed; a relay that still has it in its configuration adds it anew"
                                      : "is removed");
}

void require_flags_valid_for_action(const SubscriptionsOptions& options) {
  const std::string& action = options.action;
  if (options.name.empty() && action != "list")
    throw ConfigError("the name is missing: subscriptions " + action + " NAME");
  if (action == "add" && !options.flag_values.contains("to")) throw ConfigError("add needs a destination: --to URL");
  if (action == "change" && options.flag_values.empty()) throw ConfigError("change needs a flag, such as --topic");
  for (const SubscriptionFlag& flag : kSubscriptionFlags) {
    const auto given = options.flag_values.find(flag.name);
    if (given == options.flag_values.end()) continue;
    const std::string name = "--" + given->first;
    if (flag.actions.find(action) == std::string_view::npos)
      throw ConfigError(name + " is not for " + action + ", but for: " + std::string{flag.actions});
    if (given->second.size() > 1 && !flag.is_repeatable) throw ConfigError(name + " is given twice");
    // Otherwise `--topic "$UNSET"` would send it every event.
    if (std::find(given->second.begin(), given->second.end(), "") != given->second.end())
      throw ConfigError(name + " must not be empty");
  }
}

/// Leaves in the help only what is about this action. CLI11 hides an option whose group is empty.
void limit_help_to_action(CLI::App& app, const std::string& action) {
  app.name(app.get_name() + " " + action);
  app.get_option("ACTION")->group("");
  if (action != "test" && kAddAndChangeActions.find(action) == std::string_view::npos)
    app.get_option("--allow-destination")->group("");
  for (const SubscriptionFlag& flag : kSubscriptionFlags) {
    const bool is_its = flag.actions.find(action) != std::string_view::npos;
    app.get_option(std::string{"--"} + flag.name)->description(flag.help)->group(is_its ? "Options" : "");
  }
  std::string summary;
  std::string examples;
  for (const std::string_view line : detail::split_at('\n', kSubscriptionsExamples)) {
    const auto has = [&](const std::string& words) { return line.find(words) != std::string_view::npos; };
    if (has(" " + action + " NAME") || has(" " + action + " [NAME]")) summary = line.substr(2);
    if (has("waybill subscriptions " + action)) examples.append("\n").append(line);
  }
  app.footer(summary + (examples.empty() ? "" : "\n\nExample:" + examples));
}

}  // namespace

Action define_subscriptions(CLI::App& app, Session& session) {
  const auto options = std::make_shared<SubscriptionsOptions>();
  app.add_option("ACTION", options->action, "what to do; default: list")
      ->check(CLI::IsMember({"add", "change", "list", "pause", "resume", "remove", "test", "rotate"}))
      ->each([&app](const std::string& action) {
        if (app.get_help_ptr()->count() > 0) limit_help_to_action(app, action);
      });
  options->action = "list";
  app.add_option("NAME", options->name, "the subscription's name: letters, digits, . _ and -");
  add_list(app, "--allow-destination", options->allowed_destinations,
           "URL pattern; `test` sends only to a matching URL; if given, `add` and `change` refuse other URLs")
      ->type_name("GLOB");
  for (const SubscriptionFlag& flag : kSubscriptionFlags) {
    const std::string name = std::string{"--"} + flag.name;
    CLI::Option* option = flag.value_type_name == nullptr ? app.add_flag(name)->disable_flag_override()
                                                          : app.add_option(name)->type_name(flag.value_type_name);
    if (flag.actions == kAddAndChangeActions)
      option->description(flag.help)->group("For add and change");
    else
      option->description(with_character_replaced(std::string{flag.actions}, ' ', '/') + ": " + flag.help);
    option->multi_option_policy(flag.is_repeatable ? CLI::MultiOptionPolicy::TakeAll
                                                   : CLI::MultiOptionPolicy::TakeLast);
  }
  // The flags are collected here because this callback runs before the environment and the configuration file are read.
  // Otherwise WAYBILL_TO could redirect a subscription whose topic is all that the user meant to change.
  app.callback([options, &app] {
    for (const SubscriptionFlag& flag : kSubscriptionFlags)
      if (const CLI::Option* option = app.get_option(std::string{"--"} + flag.name); option->count() > 0)
        options->flag_values[flag.name] = option->results();
  });
  app.footer(kSubscriptionsExamples);
  return [options, &session] {
    require_flags_valid_for_action(*options);
    return SubscriptionsJob{*options, session}.run();
  };
}

}  // namespace waybill::cli
