#include "waybill/published.hpp"

#include <algorithm>

#include "core/internal/text.hpp"

namespace waybill {

std::string to_string(const Position& position) {
  return std::to_string(position.time.time_since_epoch().count()) + "." +
         std::to_string(static_cast<std::uint64_t>(position.id));
}

std::optional<Position> parse_position(std::string_view text) {
  const std::size_t dot = text.find('.');
  if (dot == std::string_view::npos || text.starts_with('-')) return std::nullopt;
  const auto micros = detail::parse_number<std::int64_t>(text.substr(0, dot));
  const auto id = detail::parse_number<std::uint64_t>(text.substr(dot + 1));
  if (!micros || !id) return std::nullopt;
  return Position{Timestamp{Duration{*micros}}, static_cast<std::int64_t>(*id)};
}

bool is_wanted(const PublishedRequest& request, const EventContent& event) noexcept {
  if (!accepts(request.routes, event.publish_channel, event.topic)) return false;
  if (request.prefixes.empty()) return true;
  const std::string_view topic = event.topic ? std::string_view(*event.topic) : std::string_view{};
  return std::any_of(request.prefixes.begin(), request.prefixes.end(),
                     [&](const std::string& prefix) { return topic.starts_with(prefix); });
}

}  // namespace waybill
