// Reads the TOML file of `--config`. It checks the names of all keys, gives values to the options that have none yet,
// and reads the sections that describe tables, routes, sources, subscriptions and stores.
//
// Plain keys are the long names of flags. They stand at the top level, or in a table named after a subcommand ("verb"),
// such as [relay]. An option takes the first value that it finds: on the command line, in the environment, in its
// verb's table, at the top level, or in the verb's `also_table` (`stats`, for example, also reads [relay]). A parameter
// `owner` is the table whose sections are read: the file's root, a [[store]] or a [[source]].

#include "config/config_file.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <functional>
#include <map>
#include <sstream>

#include "config/arguments.hpp"
#include "config/guesses.hpp"
#include "config/header_options.hpp"
#include "config/store_list.hpp"
#include "config/toml_text.hpp"
#include "config/variables.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/store_url.hpp"
#include "core/internal/table_mapping.hpp"
#include "daemon/reload.hpp"
#include "waybill/detail/unknown_scheme.hpp"
#include "waybill/error.hpp"
#include "waybill/options.hpp"

#ifdef WAYBILL_WITH_SUBSCRIPTIONS
#include <nlohmann/json.hpp>

#include "features/subscriptions/fields.hpp"
#endif

namespace waybill::cli {
namespace {

constexpr std::string_view kTableSection = "table";
constexpr std::string_view kRouteSection = "route";
constexpr std::string_view kSubscriptionSection = "subscription";
constexpr std::string_view kSourceSection = "source";
constexpr std::string_view kStoreSection = "store";
constexpr std::string_view kRetryKey = "retry";

/// These keys have two uses: `[[store]]` begins a list of sections, while `store = "…"` sets the flag of that name.
bool is_array_of_tables_key(std::string_view key) {
  return key == kStoreSection || key == kSubscriptionSection || key == kSourceSection;
}

/// Returns the sections that `owner` lists under that key, or nullptr.
const toml::array* array_of_tables_at(const toml::table& owner, std::string_view key) {
  const toml::node* node = owner.get(key);
  return is_array_of_tables_key(key) && node != nullptr && node->is_array_of_tables() ? node->as_array() : nullptr;
}

/// A store's name is a label of metrics and a word of commands, so it must not look like a URL or a flag.
bool is_store_name(std::string_view name) {
  const auto fits = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.'; };
  return !name.empty() && name.size() <= 64 && name.front() != '-' && std::all_of(name.begin(), name.end(), fits);
}

class ConfigFile {
 public:
  ConfigFile(std::string path, std::span<const VerbNames> known, const IsKeyNeeded& is_needed, CommonOptions& common)
      : path_(std::move(path)), known_verbs_(known), root_(parse_toml(read_settings(path_, "--config"), path_)) {
    expand_variables(root_, path_, is_needed, common);
  }

  void check_names() const;
  void apply_table_to_options(const toml::table* table, CLI::App& app) const;
  [[nodiscard]] const toml::table& root() const { return root_; }
  [[nodiscard]] std::optional<TableModel> read_table(const toml::table& owner) const;
  [[nodiscard]] std::vector<RouteOptions> read_routes(const toml::table& owner) const;
  [[nodiscard]] std::vector<ConfiguredSource> read_sources(const toml::table& owner) const;
  [[nodiscard]] std::vector<ListedStore> read_stores() const;
  [[nodiscard]] ConfiguredSubscriptions read_subscriptions() const;

 private:
  [[nodiscard]] std::string file_and_line_of(const toml::node& node) const {
    return path_ + ":" + std::to_string(node.source().begin.line);
  }
  [[noreturn]] void fail(const toml::node& node, const std::string& what) const {
    throw ConfigError(file_and_line_of(node) + ": " + what);
  }
  /// Runs `read`, and puts the node's place and `prefix` in front of its ConfigError.
  void with_error_location(const toml::node& node, const std::string& prefix, const std::function<void()>& read) const
      try {
    read();
  } catch (const ConfigError& error) {
    std::rethrow_exception(detail::with_message_prefix(file_and_line_of(node) + ": " + prefix, error));
  }
  [[noreturn]] void fail_unknown(const toml::node& node, const std::string& what, std::string_view name,
                                 const std::vector<std::string>& candidates) const;
  void check_table_keys(const toml::table& table, const std::string& place,
                        const std::vector<std::string>& names) const;
  [[nodiscard]] std::vector<std::string> scalar_texts(const toml::node& node) const;
  [[nodiscard]] std::string scalar_text(const toml::node& node) const;
  /// Returns the value of a key that takes one. The waits of `retry` may be a list.
  [[nodiscard]] std::string single_value_of(std::string_view key, const toml::node& node) const;
  [[nodiscard]] const toml::table& require_table(const toml::node& node) const;
  [[nodiscard]] std::map<std::string, std::string> column_map(const toml::node* node) const;
  void read_status(const toml::node& node, StatusValues& status) const;
  [[nodiscard]] RouteOptions read_route(const toml::table& table) const;
  [[nodiscard]] ListedStore read_store(const toml::table& table) const;

  std::string path_;
  std::span<const VerbNames> known_verbs_;
  toml::table root_;
};

// Throws the error for an unknown name, with the nearest of `candidates` as a hint. For a key at the top level, in
// [relay] or in a [[route]], it prefers to say where the key belongs if it is valid somewhere else.
void ConfigFile::fail_unknown(const toml::node& node, const std::string& what, std::string_view name,
                              const std::vector<std::string>& candidates) const {
  const std::string near = nearest_name(name, candidates);
  std::string meant = near.empty() ? "" : "did you mean '" + near + "'?";
  // That does not apply if the key differs from the nearest candidate only in - and _, which is a plain misspelling.
  const auto is_alike = [](char a, char b) { return a == b || (a == '-' && b == '_') || (a == '_' && b == '-'); };
  const bool is_of_relay = what == "key" || what == "key in [relay]" || what == "key in [[route]]";
  if (is_of_relay && !std::equal(name.begin(), name.end(), near.begin(), near.end(), is_alike))
    if (std::string elsewhere = guess_for_key(name); !elsewhere.empty()) meant = std::move(elsewhere);
  fail(node, "unknown " + what + " '" + std::string{name} + "'" + (meant.empty() ? "" : "; " + meant));
}

void ConfigFile::check_table_keys(const toml::table& table, const std::string& place,
                                  const std::vector<std::string>& names) const {
  for (const auto& [key, node] : table)
    if (std::find(names.begin(), names.end(), key.str()) == names.end())
      fail_unknown(node, "key in " + place, key.str(), names);
}

/// Checks the whole file, whichever verb runs, so that a misspelt key is found at once.
void ConfigFile::check_names() const {
  std::vector<std::string> verbs;
  std::vector<std::string> everywhere;
  for (const VerbNames& verb : known_verbs_) {
    verbs.emplace_back(verb.verb);
    everywhere.insert(everywhere.end(), verb.options.begin(), verb.options.end());
  }
  for (const auto& [key, node] : root_) {
    if (key.str() == kTableSection || key.str() == kRouteSection) continue;  // These are checked when they are read.
    if (array_of_tables_at(root_, key.str()) != nullptr) continue;
    if (const std::string name{key.str()}; is_array_of_tables_key(name) && node.is_table())
      fail(node, std::string{name}.append("s are listed as [[").append(name).append("]], with two brackets"));
    if (const toml::table* table = node.as_table()) {
      const auto index = static_cast<std::size_t>(std::find(verbs.begin(), verbs.end(), key.str()) - verbs.begin());
      if (index == verbs.size()) fail_unknown(node, "table", key.str(), verbs);
      if (known_verbs_[index].options.empty()) continue;  // This build leaves the verb out.
      check_table_keys(*table, "[" + verbs[index] + "]", known_verbs_[index].options);
    } else if (std::find(everywhere.begin(), everywhere.end(), key.str()) == everywhere.end()) {
      fail_unknown(node, "key", key.str(), everywhere);
    }
  }
}

std::string ConfigFile::scalar_text(const toml::node& node) const {
  if (const auto text = node.value_exact<std::string>()) return *text;
  if (const auto flag = node.value_exact<bool>()) return *flag ? "true" : "false";
  if (const auto number = node.value_exact<std::int64_t>()) return std::to_string(*number);
  if (!node.is_table() && !node.is_array()) {  // A float, date or time is taken as TOML writes it.
    std::ostringstream out;
    node.visit([&out](const auto& inner) { out << inner; });
    return out.str();
  }
  fail(node, node.is_array() ? "this key takes one value, not a list"
                             : "a value must be a text, a number, true or false, or a list of them");
}

std::string ConfigFile::single_value_of(std::string_view key, const toml::node& node) const {
  if (key != kRetryKey) return scalar_text(node);
  std::string waits;
  for (const std::string& wait : scalar_texts(node)) waits.append(waits.empty() ? "" : ",").append(wait);
  return waits;
}

std::vector<std::string> ConfigFile::scalar_texts(const toml::node& node) const {
  std::vector<std::string> texts;
  if (const toml::array* list = node.as_array()) {
    for (const toml::node& item : *list) texts.push_back(scalar_text(item));
  } else {
    texts.push_back(scalar_text(node));
  }
  return texts;
}

/// Options that have a value already (from a flag, a variable or a table before this one) keep it.
void ConfigFile::apply_table_to_options(const toml::table* table, CLI::App& app) const {
  if (table == nullptr) return;
  for (const auto& [key, node] : *table) {
    if (node.is_table() ||
        (table == &root_ && (key.str() == kRouteSection || array_of_tables_at(root_, key.str()) != nullptr)))
      continue;
    CLI::Option* option = app.get_option_no_throw("--" + std::string{key.str()});
    if (option == nullptr || option->count() > 0 || (table == &root_ && !accepts_global_settings(*option))) continue;
    set_option_values(*option, key == kRetryKey ? std::vector{single_value_of(key, node)} : scalar_texts(node),
                      file_and_line_of(node));
  }
}

const toml::table& ConfigFile::require_table(const toml::node& node) const {
  if (const toml::table* table = node.as_table()) return *table;
  fail(node, "this must be a section of its own, as [table.columns] is");
}

// Reads [table.columns], [table.paths] or [table.constants]. Each key is a column of Waybill's own table, or
// `header.NAME` for one of the event's headers.
std::map<std::string, std::string> ConfigFile::column_map(const toml::node* node) const {
  std::map<std::string, std::string> column_map;
  if (node == nullptr) return column_map;
  for (const auto& [key, inner] : require_table(*node)) {
    // TOML reads header.NAME without quotes as a table.
    if (key.str() == "header") {
      for (const auto& [name, one] : require_table(inner))
        column_map.emplace(std::string(detail::kHeaderField).append(name.str()), scalar_text(one));
      continue;
    }
    const auto& names = detail::model_fields();
    if (!key.str().starts_with(detail::kHeaderField) && std::find(names.begin(), names.end(), key.str()) == names.end())
      fail_unknown(inner, "column of biz_outbox_event", key.str(), names);
    column_map.emplace(key.str(), scalar_text(inner));
  }
  return column_map;
}

// Reads [table.status], which gives for each of Waybill's states the value or values that stand for it in the user's
// status column. `text` remembers whether the values so far were strings, since they must all be of one type.
void ConfigFile::read_status(const toml::node& node, StatusValues& status) const {
  const std::map<std::string_view, std::vector<std::string>*> places{
      {"pending", &status.pending},     {"in_progress", &status.in_progress}, {"retrying", &status.retrying},
      {"succeeded", &status.succeeded}, {"failed", &status.failed},           {"cancelled", &status.cancelled}};
  std::vector<std::string> names;
  for (const auto& [name, place] : places) names.emplace_back(name);
  std::optional<bool> text;
  const auto add = [&](const toml::node& one, std::vector<std::string>& place) {
    if (text && *text != one.is_string()) fail(one, "status values must be all numbers or all texts");
    text = status.text = one.is_string();
    place.push_back(one.is_boolean() ? std::string(scalar_text(one) == "true" ? "1" : "0") : scalar_text(one));
  };
  for (const auto& [key, inner] : require_table(node)) {
    const auto place = places.find(key.str());
    if (place == places.end()) fail_unknown(inner, "key in [table.status]", key.str(), names);
    if (const toml::array* list = inner.as_array())
      for (const toml::node& one : *list) add(one, *place->second);
    else
      add(inner, *place->second);
  }
}

std::optional<TableModel> ConfigFile::read_table(const toml::table& owner) const {
  const toml::node* node = owner.get(kTableSection);
  if (node == nullptr) return std::nullopt;
  const toml::table& table = require_table(*node);
  check_table_keys(table, "[table]",
                   {"name", "layout", "delivery_table", "filter", "order", "key", "time_zone", "existing", "columns",
                    "constants", "paths", "status"});
  TableModel model;
  const auto read = [&](std::string_view name, std::string& place) {
    if (const toml::node* given = table.get(name)) place = scalar_text(*given);
  };
  read("name", model.table);
  read("delivery_table", model.delivery_table);
  read("filter", model.filter);
  read("order", model.order);
  read("time_zone", model.time_zone);
  model.columns = column_map(table.get("columns"));
  read("layout", model.layout);
  if (const toml::node* key = table.get("key")) model.key = scalar_texts(*key);
  if (const toml::node* existing = table.get("existing")) {
    const std::string_view word = detail::find_choice(scalar_text(*existing), "deliver|skip");
    if (word.empty()) fail(*existing, R"(existing must be "deliver" or "skip")");
    model.skip_existing = word == "skip";
  }
  model.paths = column_map(table.get("paths"));
  model.constants = column_map(table.get("constants"));
  if (const toml::node* status = table.get("status")) read_status(*status, model.status);
  with_error_location(*node, "", [&] { require_valid(model); });
  return model;
}

unsigned worker_count(const std::string& text) {
  std::size_t count = 0;
  if (const std::string problem = read_count(text, {1, kMostWorkers}, count); !problem.empty())
    throw ConfigError(problem);
  return static_cast<unsigned>(count);
}

/// Throws ConfigError for a value that does not fit.
void set_route_key(RouteOptions& route, std::string_view key, const std::vector<std::string>& values) {
  const std::string text = key == kHeaderKey ? header_lines(values) : values.front();
  if (key == "to") {
    route.url = text;
  } else if (key == "match") {
    route.pattern = RoutePattern::parse(text);
  } else if (key == "name") {
    route.label = text;
    std::vector<RouteOptions> alone{route};
    arrange_routes(alone, {});  // The error then names the line.
  } else if (key == "max_age") {
    route.max_age = parse_policy_duration(text);
  } else if (key == "workers") {
    route.workers = worker_count(text);
  } else if (key == kHeaderKey || key == kBearerTokenKey || key == kQueryKey) {
    if (Url::parse(route.url).option(key) != nullptr) throw ConfigError("`to` has this option, too; keep one of them");
    set_url_option(route.url, key, text);
  } else {
    route.policy.set(key, text);
  }
}

RouteOptions ConfigFile::read_route(const toml::table& table) const {
  // Keys are applied in this order. `to` must come first, because the last three become options of its URL.
  std::vector<std::string> names{"to", "match", "name", "workers", "max_age", kHeaderKey, kBearerTokenKey, kQueryKey};
  names.insert(names.end(), DeliveryPolicy::kKeys.begin(), DeliveryPolicy::kKeys.end());
  check_table_keys(table, "[[route]]", names);
  if (!table.contains("to") || scalar_text(*table.get("to")).empty())
    fail(table, R"(a [[route]] needs a destination: to = "URL", such as to = "stdout:")");
  RouteOptions route;
  for (const std::string& key : names)
    if (const toml::node* node = table.get(key)) {
      const std::vector<std::string> given =
          key == kHeaderKey ? scalar_texts(*node) : std::vector{single_value_of(key, *node)};
      with_error_location(*node, key + ": ", [&] { set_route_key(route, key, given); });
    }
  return route;
}

std::vector<RouteOptions> ConfigFile::read_routes(const toml::table& owner) const {
  std::vector<RouteOptions> routes;
  const toml::node* node = owner.get(kRouteSection);
  if (node == nullptr) return routes;
  const toml::array* list = node->as_array();
  if (list == nullptr || !list->is_homogeneous<toml::table>())
    fail(*node, "routes are sections of their own: [[route]], with two brackets");
  for (const toml::node& one : *list) routes.push_back(read_route(*one.as_table()));
  if (owner["to"] || owner["relay"]["to"])
    fail(*node, "routes are given twice, as `to` and as [[route]]: keep one of them");
  return routes;
}

std::vector<ConfiguredSource> ConfigFile::read_sources(const toml::table& owner) const {
  std::vector<ConfiguredSource> sources;
  const toml::array* list = array_of_tables_at(owner, kSourceSection);
  if (list == nullptr && &owner != &root_ && owner.contains(kSourceSection))
    fail(owner, "the sources of a store are listed as [[store.source]], with two brackets");
  if (list == nullptr) return sources;
  for (const toml::node& one : *list) {
    check_table_keys(*one.as_table(), "[[source]]", {"url", "table"});
    const toml::node* url = one.as_table()->get("url");
    if (url == nullptr) fail(one, R"(a [[source]] has a URL, such as url = "nats://localhost/orders.>")");
    sources.push_back({scalar_text(*url), read_table(*one.as_table())});
  }
  return sources;
}

ListedStore ConfigFile::read_store(const toml::table& table) const {
  check_table_keys(table, "[[store]]", {"name", "url", "route", "source", "table"});
  const toml::node* name = table.get("name");
  const toml::node* url = table.get("url");
  if (name == nullptr || url == nullptr)
    fail(table, R"(a [[store]] has a name and a URL, such as name = "eu" and url = "sqlite:eu.db")");
  ListedStore store{scalar_text(*name), scalar_text(*url), read_table(table), read_routes(table), read_sources(table)};
  if (!is_store_name(store.name)) fail(*name, "a store's name is 1 to 64 letters, digits and -._, and no - first");
  with_error_location(*url, "", [&] {
    store.url = detail::as_store_url(store.url);
    (void)Url::parse(store.url);
  });
  return store;
}

ConfiguredSubscriptions ConfigFile::read_subscriptions() const {
  ConfiguredSubscriptions all;
  const toml::array* list = array_of_tables_at(root_, kSubscriptionSection);
  if (list == nullptr) return all;
#ifdef WAYBILL_WITH_SUBSCRIPTIONS
  for (const toml::node& one : *list) {
    check_table_keys(*one.as_table(), "[[subscription]]", subscription_keys());
    nlohmann::json fields;
    for (const auto& [key, inner] : *one.as_table()) {
      const auto number = inner.value_exact<std::int64_t>();
      fields[key.str()] = inner.is_array() && key != kRetryKey ? nlohmann::json(scalar_texts(inner))
                          : number                             ? nlohmann::json(*number)
                                                               : nlohmann::json(single_value_of(key, inner));
    }
    with_error_location(one, "", [&] {
      all.emplace_back(read_subscription(fields), read_subscription_start(fields, SystemClock{}.now()));
    });
    const std::string& name = all.back().first.name;
    if (std::any_of(all.begin(), all.end() - 1, [&](const auto& earlier) { return earlier.first.name == name; }))
      fail(one, "two subscriptions are named '" + name + "'");
  }
  return all;
#else
  fail(*list, "this build has no subscriptions; build with -DWAYBILL_WITH_SUBSCRIPTIONS=ON");
#endif
}

std::vector<ListedStore> ConfigFile::read_stores() const {
  std::vector<ListedStore> stores;
  const toml::array* list = array_of_tables_at(root_, kStoreSection);
  if (list == nullptr) return stores;
  for (const toml::node& one : *list) {
    if (stores.size() == kMostStores) fail(one, "a file lists " + std::to_string(kMostStores) + " stores at most");
    ListedStore store = read_store(*one.as_table());
    for (const ListedStore& earlier : stores) {
      if (earlier.name == store.name) fail(one, "two stores are named '" + store.name + "'");
      // One database may have several tables to deliver from.
      if (earlier.url == store.url && !earlier.table && !store.table)
        fail(one, "the stores '" + earlier.name + "' and '" + store.name + "' have the same URL");
    }
    stores.push_back(std::move(store));
  }
  return stores;
}

/// Returns whether this verb uses the key, so that an unset ${VARIABLE} in its value must be an error. Other keys with
/// such a value are dropped: an operator's shell lacks the variables with the service's secrets, and that must not fail
/// a verb that has no need of them. A verb that only shows routes falls back on those saved in the store. `section` is
/// a verb's name, `store` inside a [[store]], or empty at the top level.
bool verb_needs_key(const Verb& verb, const CLI::App& app, std::string_view section, std::string_view key) {
  const bool delivers = verb.name == "relay" || verb.name == "serve";
  const bool is_of_store = section.empty() || section == kStoreSection;
  if (!is_of_store && section != verb.name && section != verb.also_table) return false;
  if (section == verb.name) return true;
  if (key == kRouteSection || key == kSubscriptionSection || key == "to") return delivers;
  if (key == kSourceSection) return delivers || verb.name == "consume" || verb.name == "init" || verb.name == "doctor";
  return key == kTableSection || section == kStoreSection ||
         app.get_option_no_throw("--" + std::string{key}) != nullptr;
}

}  // namespace

std::vector<std::string> option_names(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::Option* option : app.get_options())
    for (const std::string& name : option->get_lnames())
      if (name != "help" && name != "config") names.push_back(name);
  return names;
}

void apply_config(const std::string& path, const Verb& verb, std::span<const VerbNames> known, CLI::App& app,
                  CommonOptions& common) {
  const ConfigFile file{path, known, std::bind_front(verb_needs_key, std::cref(verb), std::cref(app)), common};
  file.check_names();
  const CLI::Option* to = app.get_option_no_throw("--to");
  const bool to_given = to != nullptr && to->count() > 0;
  file.apply_table_to_options(file.root()[verb.name].as_table(), app);
  file.apply_table_to_options(&file.root(), app);
  if (!verb.also_table.empty()) file.apply_table_to_options(file.root()[verb.also_table].as_table(), app);
  common.store_in_file = file.root()[verb.name]["store"].value_or(file.root()["store"].value_or(std::string{}));
  common.table = file.read_table(file.root());
  common.routes = file.read_routes(file.root());
  common.subscriptions = file.read_subscriptions();
  common.sources = file.read_sources(file.root());
  common.listed = file.read_stores();
  choose_store(common, to_given);
}

}  // namespace waybill::cli
