#pragma once
// How the sources of a store are doing, from what its relays have recorded. No broker or database is contacted.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/source.hpp"

namespace waybill {

/// Describes one source, however many processes read it.
struct SourceState {
  /// Of several readers, the last status that applies is the source's.
  enum class Status {
    unread,   ///< No running process reads it.
    standby,  ///< It waits for its turn, while a relay that this store does not list follows the log.
    up,
    lagging,
    failing,  ///< It takes nothing, or nothing from a part of its messages.
  };
  std::string name{};
  Status status{Status::up};
  /// What was committed or published since then may not be in the store yet. For a source that is unread, the time is
  /// not set if it was never read, or its relay has crashed at an unknown time.
  std::optional<Timestamp> since{};
  std::string trouble{};
  std::optional<std::uint64_t> lag{};  ///< These three are those of SourceStatus.
  std::optional<std::uint64_t> lag_bytes{};
  std::optional<std::uint64_t> held_bytes{};

  /// Returns whether it fails, or has been unread or behind for longer than a restart or a burst takes.
  [[nodiscard]] bool is_fault(Timestamp now) const noexcept;
};
/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(SourceState::Status status) noexcept;
/// Describes a source of this process.
[[nodiscard]] SourceState state_of(const SourceStatus& source, Timestamp now);
/// Returns a text like `up`, `not read for 5m` or `lagging for 2m, by 40 MB of log`.
[[nodiscard]] std::string status_text(const SourceState& source, Timestamp now);

/// Returns the sources that are being read, those that the store remembers, and those that are `expected`, by their
/// names. The store remembers each source that has once read for it. Throws StorageError.
[[nodiscard]] std::vector<SourceState> read_sources(IEventRepository& store,
                                                    std::span<const std::string> expected = {});
/// Makes the store forget a source that is no longer in use. Returns false if it had none of that name. The place at
/// which that source would go on is kept. Throws StorageError.
bool forget_source(IEventRepository& store, const std::string& name);

}  // namespace waybill
