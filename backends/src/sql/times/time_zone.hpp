#pragma once
// Time zones, given by name or offset, and conversions between UTC and local time.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::backends {

/// The UTC offsets of one time zone. It is immutable, and has the offsets from 1970 to 2100; outside that range the
/// nearest one applies. A local time is represented by the Timestamp with the same digits. Times at the ends of the
/// calendar mean "always" and "never", and are not converted.
class TimeZone {
 public:
  struct OffsetChange {
    Timestamp at;
    Duration offset_before;
    Duration offset_after;
  };
  static constexpr Timestamp kFirstConvertibleTime{std::chrono::sys_days{std::chrono::year{2} / 1 / 1}};
  static constexpr Timestamp kEndOfConvertibleTimes{std::chrono::sys_days{std::chrono::year{9999} / 1 / 1}};

  /// Accepts `UTC`, an offset (`+08:00`, `+0530`, `GMT+8`) or the name of a zone file. Otherwise returns nullptr.
  [[nodiscard]] static std::shared_ptr<const TimeZone> find(std::string_view text);
  /// Like find(), but returns nullptr only for an empty text, and throws ConfigError for an unknown zone.
  [[nodiscard]] static std::shared_ptr<const TimeZone> find_or_throw(std::string_view text);

  TimeZone(std::string name, Duration first, std::vector<OffsetChange> changes)
      : name_(std::move(name)), initial_offset_(first), changes_(std::move(changes)) {}

  /// An offset is always spelled like `+08:00`.
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] const std::vector<OffsetChange>& changes() const noexcept { return changes_; }
  [[nodiscard]] bool is_utc() const noexcept { return changes_.empty() && initial_offset_ == Duration{0}; }
  [[nodiscard]] Duration offset_at(Timestamp time) const;

  [[nodiscard]] Timestamp to_local(Timestamp time) const;
  /// For a local time that occurs twice or never, returns the later reading, so that nothing is due early.
  [[nodiscard]] Timestamp to_utc(Timestamp local) const;

  /// These convert for a table whose times the database compares, such as leases. That local clock never runs
  /// backwards: it takes two hours to pass through an hour that other clocks show twice.
  [[nodiscard]] Timestamp to_steady(Timestamp time) const;
  [[nodiscard]] Timestamp from_steady(Timestamp local) const;

 private:
  std::string name_;
  Duration initial_offset_;
  std::vector<OffsetChange> changes_;
};

/// Formats an offset like `+08:00`.
[[nodiscard]] std::string format_offset(Duration offset);

}  // namespace waybill::backends
