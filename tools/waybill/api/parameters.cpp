#include "parameters.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "output/route_json.hpp"

namespace waybill::cli::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kMostNumbers = 1000;  // Each is a transaction of its own.
// These are far more than any call has. They matter because objects are searched key by key, and copied by recursion.
constexpr std::size_t kMostBodyKeys = 100;
constexpr std::size_t kMostBodyParts = 4 * kMostNumbers;
constexpr int kDeepestBody = 8;

[[noreturn]] void refuse(std::string_view name, const std::string& problem) {
  throw ConfigError("parameter " + std::string{name} + ": " + problem);
}

/// Stops reading at the first key that is not known, and as soon as the body is too large to be a call.
Json read_object(const std::string& text, Names known) {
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

/// Makes one field of each value, and of each element of an array.
Fields flat_fields(const Json& object) {
  Fields fields;
  for (const auto& [name, value] : object.items())
    for (const Json& one : value.is_array() ? value : Json::array({value})) {
      if (one.is_structured() || one.is_null())
        throw ConfigError("parameter " + name + ": must be a text, a number, true or false");
      fields.emplace_back(name, one.is_string() ? one.get<std::string>() : one.dump());
    }
  return fields;
}

}  // namespace

void check_names(const Fields& parameters, Names own, bool with_filter) {
  std::vector<std::string> known(own.begin(), own.end());
  if (with_filter)
    for (const SearchTerm& term : search_terms()) known.emplace_back(term.parameter);
  check_parameters(parameters, known);
}

Search read_search(const Fields& parameters, const Context& context) {
  Fields terms;
  for (const SearchTerm& term : search_terms())
    for (const auto& one : parameters)
      if (one.first == term.parameter) terms.push_back(one);
  // Matches would tell a hidden payload, letter by letter.
  if (!context.payloads && read_text(parameters, "in_payload")) refuse("in_payload", "this server hides payloads");
  return context.stores.use([&](IEventRepository& store) {
    return make_search(store, terms, {false, read_search_time});
  });
}

std::optional<std::string> read_text(const Fields& parameters, std::string_view name) {
  const auto found = std::find_if(parameters.begin(), parameters.end(), [&](const auto& p) { return p.first == name; });
  return found == parameters.end() ? std::nullopt : std::optional{found->second};
}

bool read_flag(const Fields& parameters, std::string_view name) {
  const std::string text = read_text(parameters, name).value_or("false");
  if (text != "true" && text != "false") refuse(name, "must be true or false, not '" + text + "'");
  return text == "true";
}

std::size_t read_number(const Fields& parameters, std::string_view name, const Count& count) {
  std::size_t value = count.otherwise;
  if (const auto text = read_text(parameters, name))
    if (const std::string problem = read_count(*text, {count.least, count.most}, value); !problem.empty())
      refuse(name, problem);
  return value;
}

Fields read_body(const std::string& body, Names known) {
  Fields parameters = flat_fields(read_object(body, known));
  check_names(parameters, known);
  return parameters;
}

ChangeRequest read_change(const Context& context, const std::string& body, Names known, Json& audited) {
  Json object = read_object(body, known);
  Json said = Json::object();
  for (const char* name : {"event_no", "filter", "all"}) {
    if (Json value = object.value(name, Json{}); !value.is_null()) said[name] = std::move(value);
    object.erase(name);
  }
  ChangeRequest request;
  Fields conditions;
  if (said.contains("event_no"))
    for (auto& [name, text] : flat_fields(said)) request.numbers.push_back(std::move(text));
  else if (said.contains("filter") && said["filter"].is_object())
    conditions = flat_fields(said["filter"]);
  const bool all = said.contains("all") && said["all"] == true;
  const auto selects = [](const auto& condition) { return condition.first != "deliveries"; };
  const bool has_filter = std::any_of(conditions.begin(), conditions.end(), selects);
  if (said.size() != 1 || (request.numbers.empty() && !has_filter && !all))
    throw ConfigError(R"(which events? Give one of "event_no":["…"], "filter":{"status":"dead"} and "all":true)");
  if (request.numbers.size() > kMostNumbers)
    refuse("event_no", "at most " + std::to_string(kMostNumbers) + " numbers a call");
  audited = conditions.empty() ? said : said["filter"];
  const Fields rest = flat_fields(object);
  check_names(rest, known);
  for (const char* name : {"subscription", "deliveries"})
    if (const auto value = read_text(rest, name)) {
      conditions.emplace_back(name, *value);
      audited[name] = *value;
    }
  request.again = read_flag(rest, "again");
  if (request.again) audited["again"] = true;
  check_names(conditions, {}, true);
  request.search = read_search(conditions, context);
  request.reason = read_text(rest, "reason").value_or(request.reason);
  request.dry_run = read_flag(rest, "dry_run");
  return request;
}

HttpResponse object_response(const Json& object) { return json_response(json_text(object)); }

}  // namespace waybill::cli::api
