#pragma once
// A time zone by its name or its offset, and the conversions between UTC and what its clocks show.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::backends {

/// A zone's offsets from 1970 to 2100; before and after, the nearest one holds. A local time is kept as the Timestamp
/// that has its digits. Times at the very ends of the calendar stand for "always" and "never", and are not moved.
/// Immutable.
class TimeZone {
 public:
  struct Change {
    Timestamp at;
    Duration before;
    Duration after;
  };
  static constexpr Timestamp kFirstMoved{std::chrono::sys_days{std::chrono::year{2} / 1 / 1}};
  static constexpr Timestamp kEndOfMoved{std::chrono::sys_days{std::chrono::year{9999} / 1 / 1}};

  /// `UTC`, an offset (`+08:00`, `+0530`, `GMT+8`), or a name in this machine's zone files. nullptr: none of these.
  [[nodiscard]] static std::shared_ptr<const TimeZone> find(std::string_view text);
  /// As find(), but nullptr is for an empty text only. Throws ConfigError.
  [[nodiscard]] static std::shared_ptr<const TimeZone> named(std::string_view text);

  TimeZone(std::string name, Duration first, std::vector<Change> changes)
      : name_(std::move(name)), first_(first), changes_(std::move(changes)) {}

  /// An offset is always spelled like `+08:00`.
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] const std::vector<Change>& changes() const noexcept { return changes_; }
  [[nodiscard]] bool is_utc() const noexcept { return changes_.empty() && first_ == Duration{0}; }
  [[nodiscard]] Duration offset_at(Timestamp time) const;

  [[nodiscard]] Timestamp to_local(Timestamp time) const;
  /// Of a time that the clocks show twice, or skip, the later reading: nothing is due before its time.
  [[nodiscard]] Timestamp to_utc(Timestamp local) const;

  /// The same for a table whose times the database compares with each other, as it does with leases. This clock never
  /// runs backwards: where others show an hour twice, it takes two hours to pass through it.
  [[nodiscard]] Timestamp to_steady(Timestamp time) const;
  [[nodiscard]] Timestamp from_steady(Timestamp local) const;

 private:
  std::string name_;
  Duration first_;
  std::vector<Change> changes_;
};

/// `+08:00`.
[[nodiscard]] std::string format_offset(Duration offset);

// The conversions as expressions of MySQL, whose own CONVERT_TZ() knows no names until its zone tables are loaded. A
// `time` of `?` stands once in the result.

[[nodiscard]] std::string to_utc_sql(const TimeZone& zone, const std::string& time);
/// With the changes between `from` and `until` only, where a short text matters.
[[nodiscard]] std::string to_local_sql(const TimeZone& zone, const std::string& time,
                                       Timestamp from = TimeZone::kFirstMoved, Timestamp until = TimeZone::kEndOfMoved);

}  // namespace waybill::backends
