#pragma once
// How a mark knows its event. Every build needs that, also one without subscriptions: a store must heed those that
// another process serves. features/subscriptions/fan_out_record.hpp has the rest of a mark's text.

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

#include "waybill/subscription_tables.hpp"

namespace waybill::subscribed {

/// A mark begins with it if deliveries were cancelled together with the event.
inline constexpr char kWithdrawnFlag = '~';
inline constexpr std::size_t kFingerprintBytes = kMarkPrefixBytes - 1;

/// Hashes the parts with FNV-1a. Its values are stored, so it must never change.
[[nodiscard]] std::uint64_t hash_of(std::initializer_list<std::string_view> parts) noexcept;

/// Returns the text of a mark for this event that names no subscription yet. `with_time` says whether the fingerprint
/// covers the event's create_time; pass ISubscriptionTables::has_fixed_create_time().
[[nodiscard]] std::string new_fan_out_record(const Event& event, bool with_time);
/// Returns whether the mark is this event's, and not that of an earlier event with the same id.
[[nodiscard]] bool is_fan_out_record_of(std::string_view mark_text, const Event& event, bool with_time);

}  // namespace waybill::subscribed
