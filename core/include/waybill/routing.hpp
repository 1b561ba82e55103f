#pragma once
// Which events go where: patterns over channel and topic, first match wins.

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// `*` is any run of characters, `?` any one character; everything else stands for itself.
[[nodiscard]] bool glob_match(std::string_view pattern, std::string_view text) noexcept;

/// `[CHANNEL:]TOPIC-GLOB`: `order.*`, `MQ:*`. An event without a topic has the topic "".
struct RoutePattern {
  std::string channel{"*"};
  std::string topic{"*"};

  /// Throws ConfigError for an empty part.
  [[nodiscard]] static RoutePattern parse(std::string_view text);
  [[nodiscard]] bool matches(std::string_view publish_channel, std::string_view topic_or_empty) const noexcept;
  /// True when it surely matches all that the other one matches; a `?` in this one may hide that it does.
  [[nodiscard]] bool covers(const RoutePattern& other) const noexcept;
  [[nodiscard]] std::string to_string() const;
  bool operator==(const RoutePattern&) const = default;
};

/// The place of the first of `routes` (anything with a `pattern`) that takes such events; routes.size(): none does.
template <typename Routes>
[[nodiscard]] std::size_t first_match(const Routes& routes, std::string_view publish_channel,
                                      const std::optional<std::string>& topic) noexcept {
  const auto found = std::find_if(routes.begin(), routes.end(), [&](const auto& route) {
    return route.pattern.matches(publish_channel, topic ? std::string_view{*topic} : std::string_view{});
  });
  return static_cast<std::size_t>(found - routes.begin());
}

struct EndpointLimits;  // endpoint.hpp
struct RetryLimits;

/// What a claim may take. Data, so that a store can turn it into its own query.
struct RouteRule {
  RoutePattern pattern;
  bool take{true};  ///< false: matched, but left alone for now (destination down)
  /// Empty: all its endpoints are up. Not heeded by accepts(): EndpointQuota counts against it.
  std::shared_ptr<const EndpointLimits> endpoints{};
  /// Empty: all its failed events may go when they are due. EndpointQuota counts against it too.
  std::shared_ptr<const RetryLimits> retries{};
  bool operator==(const RouteRule&) const = default;
};

/// First matching rule decides; no rule matches: not taken. An empty list takes everything.
using RouteFilter = std::vector<RouteRule>;

[[nodiscard]] bool accepts(const RouteFilter& filter, std::string_view publish_channel,
                           const std::optional<std::string>& topic) noexcept;
/// True when the filter takes every event.
[[nodiscard]] bool accepts_all(const RouteFilter& filter) noexcept;

}  // namespace waybill
