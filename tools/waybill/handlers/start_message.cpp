// Parses the first message of a service that runs this relay for its handlers. It names the store and the handlers.

#include "handlers/start_message.hpp"

#include <map>
#include <nlohmann/json.hpp>

#include "waybill/url.hpp"
#include "waybill/version.hpp"

namespace waybill::cli {
namespace {

template <class Value>
Value read_message_field(const nlohmann::json& message, const std::string& name, Value otherwise = {}) {
  const auto found = message.find(name);
  if (found == message.end() || found->is_null()) return otherwise;
  try {
    return found->get<Value>();
  } catch (const nlohmann::json::exception&) {
    throw ConfigError("the handlers' setting '" + name + "' has a value of the wrong type");
  }
}

/// Builds the store's URL from the message's fields. `store_options` and `table` override the URL's own options, while
/// `user` and `password` apply only if the URL has none.
std::string parse_store_url(const nlohmann::json& message) {
  const auto text = [&](const char* name) { return read_message_field<std::string>(message, name); };
  if (text("store").empty()) throw ConfigError("the handlers have no store");
  Url url = Url::parse(text("store"));
  auto options = read_message_field<std::map<std::string, std::string>>(message, "store_options");
  if (!text("table").empty()) options["table"] = text("table");
  std::erase_if(url.query, [&](const auto& option) { return options.contains(option.first); });
  url.query.insert(url.query.end(), options.begin(), options.end());
  // An application's connection pool may have a login even for SQLite, whose URL takes none.
  if (url.has_authority && url.scheme != "sqlite") {
    if (url.user.empty() && url.option("user") == nullptr) url.user = text("user");
    if (!url.password && url.option("password_file") == nullptr && url.option("password_command") == nullptr &&
        !text("password").empty())
      url.password = text("password");
  }
  return url.to_string();
}

transports::ServiceHandlers parse_handler_settings(const nlohmann::json& message) {
  transports::ServiceHandlers handlers{read_message_field<std::set<std::string>>(message, "types")};
  if (handlers.types.empty() && !read_message_field<bool>(message, "drain"))
    throw ConfigError("the service has no handler");
  const double concurrency = read_message_field(message, "concurrency", static_cast<double>(handlers.concurrency));
  if (concurrency < 1 || concurrency > 1000) throw ConfigError("the handlers' concurrency must be from 1 to 1000");
  handlers.concurrency = static_cast<std::size_t>(concurrency);
  using Milliseconds = std::chrono::duration<double, std::milli>;
  const Milliseconds timeout{read_message_field(message, "timeout_ms", Milliseconds{handlers.timeout}.count())};
  if (timeout < Milliseconds{1} || timeout > std::chrono::hours{24})
    throw ConfigError("the handlers' timeout must be from 1 millisecond to 24 hours");
  handlers.timeout = std::chrono::duration_cast<Duration>(timeout);
  return handlers;
}

}  // namespace

StartMessage StartMessage::parse(std::string_view line) {
  const nlohmann::json message = nlohmann::json::parse(line, nullptr, false);
  if (!message.is_object() || read_message_field<std::string>(message, "kind") != "start")
    throw ConfigError("--handlers: the first line of standard input is not the message 'start' of a client package");
  if (read_message_field<double>(message, "protocol") != 1)
    throw ConfigError("this program, waybill " WAYBILL_VERSION
                      ", does not know the client package's protocol; install the program of the package's release");
  const auto match = read_message_field<std::string>(message, "match");
  return {parse_store_url(message),
          match.empty() ? RoutePattern{} : RoutePattern::parse(match),
          read_message_field<bool>(message, "create_tables"),
          parse_handler_settings(message),
          read_message_field<bool>(message, "drain"),
          read_message_field<std::string>(message, "store"),
          read_message_field<std::vector<std::string>>(message, "inboxes")};
}

}  // namespace waybill::cli
