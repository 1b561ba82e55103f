// "Did you mean" hints for verbs, flags, keys and URL schemes that Waybill does not have, but other programs do. Each
// public function returns a phrase to add to an error message, or an empty text if it has no hint.

#include "config/guesses.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <span>

#include "core/internal/choice.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

#ifdef WAYBILL_SMALL
constexpr bool kWithHints = false;
#else
constexpr bool kWithHints = true;
#endif

struct Hint {
  /// The words that a user may have tried, written as `a|b`.
  std::string_view mistaken_words;
  std::string_view suggestion;
};

constexpr auto kVerbHints = std::to_array<Hint>({
    {"ls|events|find|search|query|tail", "did you mean 'list'?"},
    {"get|describe|inspect|explain|why", "did you mean 'show'?"},
    {"run|start|deliver|daemon|worker", "did you mean 'relay'?"},
    {"create|migrate|upgrade", "did you mean 'init'?"},
    {"new|config|configure|wizard", "did you mean 'setup'?"},
    {"add|append|insert|import|enqueue|emit|publish", "did you mean 'put'?"},
    {"requeue|redrive", "did you mean 'retry'?"},
    {"health|ping", "did you mean 'check'?"},
    {"info|count", "did you mean 'stats'?"},
    {"ps|relays", "did you mean 'who'?"},
    {"dashboard|ui|web|gui", "`waybill serve` has the dashboard, and so has `waybill relay --listen ADDRESS`"},
    {"rm|delete|remove|clean|prune", "`waybill cancel` gives events up, and `waybill purge` removes finished ones"},
    {"dead|dlq|failed", "`waybill list --status dead` lists the events that are given up"},
    {"stop", "SIGTERM stops a relay, and `waybill pause` holds a destination back"},
    {"validate|test", "`waybill relay --check` checks the settings, and `waybill doctor` the store"},
    {"completion|completions", "`waybill manual --completion` prints it"},
});

/// Here the suggestion is the name of one of Waybill's flags. It is offered only if the running verb has that flag.
constexpr auto kFlagHints = std::to_array<Hint>({
    {"s|d|db|database|database-url|dsn|url", "store"},
    {"t|dest|destination|target|sink|url|endpoint|webhook", "to"},
    {"f|file|conf|cfg", "config"},
    {"q|silent", "quiet"},
    {"n|max|count", "limit"},
    {"once", "drain"},
    {"batch-size", "batch"},
    {"threads|j|concurrency", "workers"},
    {"backoff|retry-delay", "retry"},
    {"interval|poll-interval", "poll"},
    {"p|port|bind|addr|address", "listen"},
    {"dry-run", "check"},
    {"output", "out"},
    {"y|yes|overwrite", "force"},
});

constexpr auto kSettingHints = std::to_array<Hint>({
    {"max-attempts|attempts|retries|max-retries|max-retry-count|max-tries",
     "an event's own max_retry_count says how often it is tried, and --retry how long each wait is"},
    {"rate|rate-limit", R"(a rate belongs to a [[route]] of --config, as in rate = "100/s")"},
});

constexpr auto kSchemeHints = std::to_array<Hint>({
    {"rabbitmq|rabbit", "RabbitMQ is amqp://HOST/VHOST, or amqps:// with TLS"},
    {"rabbitmqs", "RabbitMQ with TLS is amqps://HOST/VHOST"},
    {"kafkas|kafka+ssl|redpanda|plaintext", "Kafka is kafka://HOST/TOPIC, with ?tls=yes for TLS"},
    {"mosquitto|mqtt+ssl", "MQTT is mqtt://HOST/TOPIC, or mqtts:// with TLS"},
    {"jetstream", "NATS is nats://HOST/SUBJECT"},
    {"zmq|zeromq", "ZeroMQ is zmq+pub://HOST:PORT, or zmq+ack:// with acknowledgements"},
    {"webhook", "a webhook is its own https:// address"},
    {"sqlite3", "SQLite is sqlite:PATH"},
    {"pg|pgsql|psql", "PostgreSQL is postgres://USER@HOST/DATABASE"},
    {"file", "a store in a file is sqlite:PATH, and --to stdout: > FILE writes events to one"},
});

constexpr std::string_view kStatusWords =
    "pending|in_progress|succeeded|failed|cancelled|dead|due|expired|waiting|retrying|delivered";

bool is_one_of(std::string_view word, std::string_view words) { return !detail::find_choice(word, words).empty(); }

std::string find_hint(std::string_view word, std::span<const Hint> guesses) {
  for (const Hint& guess : guesses)
    if (is_one_of(word, guess.mistaken_words)) return std::string{guess.suggestion};
  return {};
}

std::string with_word_separator(char joint, std::string_view name) {
  std::string spelt{name};
  std::replace(spelt.begin(), spelt.end(), joint == '-' ? '_' : '-', joint);
  return spelt;
}

const CLI::Option* flag_of(const CLI::App& app, std::string_view name) {
  return app.get_option_no_throw("--" + std::string{name});
}

bool is_route_key(std::string_view name) {
  const std::string key = with_word_separator('_', name);
  const auto& keys = DeliveryPolicy::kKeys;
  return is_one_of(key, "match|header|bearer_token") ||
         (key != "retry" && std::find(keys.begin(), keys.end(), key) != keys.end());
}

template <class Registry>
bool has_url_option(const Registry& registry, std::string_view name) {
  for (const auto& [scheme, entry] : registry.entries())
    for (const OptionSpec& option : entry.options)
      if (option.name == name) return true;
  return false;
}

std::string hint_for_setting(std::string_view name) {
  if (std::string suggestion = find_hint(with_word_separator('-', name), kSettingHints); !suggestion.empty())
    return suggestion;
  return is_route_key(name) ? with_word_separator('_', name) + " is a key of a [[route]] in --config" : "";
}

}  // namespace

std::string guess_for_verb(std::string_view word) { return kWithHints ? find_hint(word, kVerbHints) : ""; }

std::string guess_for_flag(std::string_view name, const CLI::App& app) {
  if constexpr (!kWithHints) return {};
  for (const Hint& guess : kFlagHints)
    if (is_one_of(name, guess.mistaken_words) && flag_of(app, guess.suggestion) != nullptr)
      return "did you mean '--" + std::string{guess.suggestion} + "'?";
  if (is_one_of(name, "o|out|output|format"))
    return "results go to standard output: --json prints them as JSON, and > FILE keeps them";
  if (is_one_of(name, "v|verbose|debug")) return "--log-level debug tells more";
  if (name == "version") return "`waybill version` prints it";
  return flag_of(app, "retry") == nullptr ? "" : hint_for_setting(name);
}

std::string guess_for_url_option(std::string_view name) {
  if constexpr (!kWithHints) return {};
  const std::string option = name == "timezone" ? "time_zone" : with_word_separator('_', name);
  const Session session;
  const bool of_store = has_url_option(session.stores, option);
  const bool of_destination = has_url_option(session.transports, option);
  if (!of_store && !of_destination) return {};
  const char* owner = !of_destination ? "a store's" : of_store ? "a store's or a destination's" : "a destination's";
  return "?" + option + "=… is an option of " + owner + " URL; `waybill urls` lists them";
}

/// Says where a misplaced key of the configuration file belongs: at the top, in [relay], in a [[route]] or in a URL.
std::string guess_for_key(std::string_view key) {
  if constexpr (!kWithHints) return {};
  const std::string flag = with_word_separator('-', key);
  for (const VerbApp& one : all_verbs()) {
    const CLI::Option* option = one.verb->name == "relay" ? flag_of(*one.app, flag) : nullptr;
    if (option == nullptr) continue;
    // `init` reads no [relay], and is the command that stores the preset.
    const bool is_for_all_verbs = option->get_group() == kCommonGroup || flag == "preset";
    return flag + (is_for_all_verbs ? " belongs at the top of the file, above the first section"
                                    : " belongs in [relay], and holds for all routes");
  }
  const std::string suggestion = hint_for_setting(key);
  return suggestion.empty() ? guess_for_url_option(key) : suggestion;
}

std::string guess_for_argument(const std::string& word, const CLI::App& app) {
  if constexpr (!kWithHints) return {};
  const auto with = [](const char* flag, const std::string& value) {
    return std::string{"did you mean "} + flag + " " + shell_word(redact_url(value)) + "?";
  };
  const std::string scheme = word.substr(0, word.find(':'));
  const bool has_scheme = scheme.size() < word.size();
  const Session session;
  if (word.ends_with(".toml")) return with("-c", word);
  if (has_scheme && (session.stores.knows(scheme) || scheme == "jdbc")) return with("--store", word);
  if (has_scheme && session.transports.knows(scheme) && flag_of(app, "to") != nullptr) return with("--to", word);
  if (word.ends_with(".db") || word.ends_with(".sqlite") || word.ends_with(".sqlite3"))
    return with("--store", "sqlite:" + word);
  return is_one_of(word, kStatusWords) && flag_of(app, "status") != nullptr ? with("--status", word) : "";
}

std::string guess_for_scheme(std::string_view scheme) {
  if constexpr (!kWithHints) return {};
  return find_hint(scheme, kSchemeHints);
}

/// Gives a hint if no event has this number, but the word is the name of a status or the id of an event's row.
std::string hint_for_unknown_event(const std::string& number, IEventRepository& store, std::string_view verb) {
  if constexpr (!kWithHints) return {};
  const std::optional<std::uint64_t> id = detail::parse_number<std::uint64_t>(number);
  if ((!id && !is_one_of(number, kStatusWords)) || store.find(number)) return {};
  if (!id) return "did you mean `waybill " + std::string{verb} + " --status " + number + "`?";
  EventFilter filter;
  filter.ids = std::vector{static_cast<std::int64_t>(*id)};
  const std::vector<Event> found = store.query(filter, {.limit = 1, .after_id = {}, .payloads = false});
  if (found.empty()) return {};
  return number + " is an id; give that event's number instead: " + shell_operand(found.front().event_no);
}

}  // namespace waybill::cli
