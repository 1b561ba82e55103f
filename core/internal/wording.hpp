#pragma once
// Formats numbers, sizes and times for the messages of the library and of the command.

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/time.hpp"

namespace waybill {

/// Returns an event's number as it is, or quoted for the shell where a terminal would not show all of it.
[[nodiscard]] std::string shown_number(std::string_view number);
/// Returns the two largest units, as in `3d4h`, `12m5s` or `0s`.
[[nodiscard]] std::string format_age(Duration age);
/// The result is never negative, because a producer's clock may run ahead of the store's.
[[nodiscard]] Duration age_of(Timestamp time, Timestamp now);
/// Returns the time in UTC, as in `2026-11-30 17:38:00`.
[[nodiscard]] std::string format_short(Timestamp time);
/// Returns a number of bytes as in `512 B`, `20 kB` or `3 GB`, with fewer than five digits.
[[nodiscard]] std::string format_size(std::uint64_t bytes);
/// Returns "1 event" or "3 events".
[[nodiscard]] std::string counted(std::uint64_t count, std::string_view noun);
/// Returns "did you mean …" if one of `known` is near, and otherwise lists them all.
[[nodiscard]] std::string name_advice(std::string_view name, const std::vector<std::string>& known);
/// Throws ConfigError for a name that is not known, for an empty value, and for any name but `status` given twice.
void check_parameters(const std::vector<std::pair<std::string, std::string>>& parameters,
                      const std::vector<std::string>& known);

}  // namespace waybill
