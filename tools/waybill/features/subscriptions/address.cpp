#include "features/subscriptions/address.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "config/header_options.hpp"
#include "core/internal/text.hpp"
#include "waybill/detail/unknown_scheme.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kOptionsKey = "options";
constexpr std::array<std::string_view, 5> kOptionsWithKeys{"fields", "template", kHeaderKey, kBearerTokenKey,
                                                           kQueryKey};
/// A client that has written one of these into `to` may mean it for Waybill. To send it to the receiver instead would
/// give away a token, or the members that `fields` was to hold back.
constexpr std::string_view kWebhookOptions =
    " fields template header bearer_token query mode batch_events batch_bytes compression method content_type hide_path"
    " concurrency timeout connect_timeout deliver_on retry_on reject_on wait_on retry_after_max response_limit ";

bool is_web_address(std::string_view to) { return to.starts_with("http://") || to.starts_with("https://"); }

/// Escapes the braces that are no placeholder, since the option `query` refuses those.
std::string with_literal_braces(std::string_view query) {
  std::string text;
  while (!query.empty()) {
    const std::string_view braced = query.substr(0, query.find('}') + 1);
    const bool is_placeholder = braced == "{topic}" || braced == "{event_type}" || braced == "{routing_key}";
    const std::string_view piece = is_placeholder ? braced : query.substr(0, 1);
    text += piece == "{" ? "%7B" : piece == "}" ? "%7D" : piece;
    query.remove_prefix(piece.size());
  }
  return text;
}

void require_no_option_names(std::string_view query) {
  for (std::string_view parameter : detail::split_at('&', query))
    if (const std::string name{detail::cut_word(parameter, '=')};
        !name.empty() && kWebhookOptions.find(" " + name + " ") != std::string_view::npos)
      throw ConfigError("to: the query goes to the receiver, but has `" + name +
                        "`. If that is meant for Waybill, use its key or `options`; if not, add \"options\": null");
}

Url read_address(std::string_view to) {
  to = to.substr(0, to.find('#'));  // As in a browser, a fragment is not sent.
  std::string url{detail::cut_word(to, '?')};
  set_url_option(url, kQueryKey, with_literal_braces(to));
  return Url::parse(url);
}

Url read_options(const nlohmann::json& options) {
  if (!options.is_null() && !options.is_string()) throw ConfigError("must be a text, such as timeout=5s&mode=batch");
  const std::string text = options.is_null() ? "" : options.get<std::string>();
  Url url = Url::parse("https://options" + (text.empty() ? "" : "?" + text));
  for (const auto& [name, value] : url.query)
    if (std::ranges::count(kOptionsWithKeys, name) > 0)
      throw ConfigError(name == kQueryKey ? "write the query into `to`" : "use the key " + name);
  return url;
}

template <class Read>
Url read_key(const std::string& key, const Read& read) try {
  return read();
} catch (const ConfigError& error) {
  std::rethrow_exception(detail::with_message_prefix(key + ": ", error));
}

}  // namespace

nlohmann::json with_options_in_url(nlohmann::json fields, const std::string& stored) {
  const bool has_address = fields.contains("to");
  const bool has_options = fields.contains(kOptionsKey);
  const nlohmann::json options = fields.value(kOptionsKey, nlohmann::json{});
  fields.erase(kOptionsKey);
  if (has_address ? !fields["to"].is_string() : !has_options) return fields;
  const std::string to = has_address ? fields["to"].get<std::string>() : stored;
  if (!is_web_address(to)) {
    if (!options.is_null() && options != "")
      throw ConfigError("options: is for http and https; write others into `to`");
    return fields;
  }
  if (!has_options && to.find('?') != std::string::npos) require_no_option_names(to.substr(to.find('?') + 1));
  Url url = read_key("to", [&] { return has_address ? read_address(to) : Url::parse(to); });
  // The options that have keys of their own are carried over with those keys.
  std::erase_if(url.query, [](const auto& option) { return option.first != kQueryKey; });
  const Url with_options = read_key(
      kOptionsKey, [&] { return has_options || !is_web_address(stored) ? read_options(options) : Url::parse(stored); });
  for (const auto& option : with_options.query)
    if (std::ranges::count(kOptionsWithKeys, option.first) == 0) url.query.push_back(option);
  fields["to"] = url.to_string();
  return fields;
}

void split_off_options(nlohmann::ordered_json& fields) {
  const auto url = fields["to"].get<std::string>();
  fields[kOptionsKey] = nullptr;
  if (!is_web_address(url)) return;
  std::string_view rest = url;
  std::string address{detail::cut_word(rest, '?')};
  std::string options;
  for (const std::string_view option : detail::split_at('&', rest)) {
    if (option.starts_with("query="))
      address += "?***";
    else
      options.append(options.empty() ? "" : "&").append(option);
  }
  fields["to"] = address;
  if (!options.empty()) fields[kOptionsKey] = options;
}

}  // namespace waybill::cli
