#pragma once
// A subscription's fields by name, as flags, the API and [[subscription]] of the configuration have them.

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "waybill/subscription.hpp"

namespace waybill::cli {

/// Returns the names of all fields, in the order in which they are set.
[[nodiscard]] std::vector<std::string> subscription_keys();

/// Sets the fields that the object names, but `from`, and leaves the others; null, "" and [] unset one. A text stands
/// for a list of one. `fields` and `template` become options of `to`, and stay when only `to` is replaced. So do
/// `header` and `bearer_token`, in which `***` keeps a value; another scheme, host or port needs them anew.
/// Throws ConfigError that begins with the key. Checks neither the name nor what `to` says.
void apply_subscription_fields(const nlohmann::json& fields, Subscription& subscription);

/// Returns a whole subscription, which has a name and a destination, and passes require_valid(). Throws ConfigError.
[[nodiscard]] Subscription read_subscription(const nlohmann::json& fields);

/// Throws ConfigError if the fields would change what only a new subscription can choose: its name and `from`.
void require_changeable(const nlohmann::json& fields, const std::string& name);

/// Reads `from`, which is now (the default), start, or a time as read_time() takes it. Throws ConfigError.
[[nodiscard]] SubscriptionStart read_subscription_start(const nlohmann::json& fields, Timestamp now);

/// Parses how long after a rotation the old secret still signs requests, beside the new one. The default is 24 hours.
/// Throws ConfigError.
[[nodiscard]] Duration parse_secret_overlap(const std::optional<std::string>& text);

/// Returns `to` without its secrets, its fields, its template and its headers. Only a manager sees its path.
[[nodiscard]] std::string redacted_destination(const Subscription& subscription, bool is_for_manager = false);

/// Returns all but `from`; what is not set is null or []. `to` is redacted_destination(). A template may hold the
/// receiver's key, so it is `***` except for a manager. The values of headers and the token always are.
[[nodiscard]] nlohmann::ordered_json subscription_fields(const Subscription& subscription, bool is_for_manager);

}  // namespace waybill::cli
