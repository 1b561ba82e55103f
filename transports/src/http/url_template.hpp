#pragma once
// The address of an event: a URL whose path and query may have placeholders, such as {topic}.

#include <string>

#include "common/name_template.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/event.hpp"
#include "waybill/url.hpp"

namespace waybill::transports {

/// Immutable, thread-safe.
class UrlTemplate {
 public:
  /// %XX in path and query stays as it is. Throws ConfigError for a URL without a host to connect to, and for a name in
  /// braces that is no placeholder.
  UrlTemplate(const Url& target, const std::string& query);

  /// Throws InvalidEvent when its values would lead to another path: an empty one, "." and "..".
  [[nodiscard]] std::string fill(const Event& event, const StoreIdentity& store) const;
  /// True when every event has the same address.
  [[nodiscard]] bool is_fixed() const noexcept { return path_.is_fixed() && query_.is_fixed(); }
  /// Those that it names, of the fields that choose an endpoint.
  [[nodiscard]] EndpointFields fields() const { return path_.endpoint_fields(query_.endpoint_fields()); }

 private:
  std::string authority_;  ///< with the scheme
  NameTemplate path_;
  NameTemplate query_;  ///< with its `?`, or empty
};

}  // namespace waybill::transports
