#pragma once
// Who is at work: the relays of a store, and who holds leases.
//
// A relay on SQLite shows that it lives by a lock on one byte of the file's directory: that writes nothing, is seen
// from other containers, and ends with the process. On any other store it renews its entry.

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::cli {

struct ListedRoute {
  std::string name;
  std::string pattern;
  std::uint64_t workers{0};
};

struct ListedRelay {
  std::string owner{};
  Duration lease{0};
  std::vector<ListedRoute> routes{};
  // Filled in by the roster:
  std::uint64_t id{0};
  std::string host{};
  std::uint64_t pid{0};
  std::string version{};
  Timestamp started{};
  Timestamp seen{};
  bool running{false};  ///< false: it ended without leaving, and is listed until another one joins

  [[nodiscard]] std::uint64_t workers() const;
};

/// The events in progress of one `locked_by`.
struct LeaseHolder {
  std::string owner{};
  std::uint64_t events{0};
  std::uint64_t expired{0};
  std::optional<Timestamp> since{};  ///< the earliest claim
  std::optional<Timestamp> until{};  ///< the first end of a lease
};

struct Roster {
  Timestamp now{};
  std::vector<ListedRelay> relays{};
  std::vector<LeaseHolder> leases{};
  bool more_leases{false};  ///< too many to count them all

  [[nodiscard]] std::uint64_t leases_of(const ListedRelay& relay) const;
};

/// `file`: of an SQLite store, else empty.
[[nodiscard]] std::vector<ListedRelay> listed_relays(IEventRepository& store, const std::string& file);
[[nodiscard]] Roster read_roster(IEventRepository& store, const std::string& file);
[[nodiscard]] nlohmann::ordered_json to_json(const Roster& roster);

/// This process's place in the roster. Thread-compatible.
class RosterEntry {
 public:
  static constexpr Duration kRenewEvery = std::chrono::seconds{15};

  RosterEntry(ListedRelay relay, std::string file);
  ~RosterEntry();
  RosterEntry(const RosterEntry&) = delete;
  RosterEntry& operator=(const RosterEntry&) = delete;

  /// Joins, or renews the entry. True: it was not listed.
  bool sign(IEventRepository& store);
  [[nodiscard]] bool must_renew() const noexcept { return directory_ < 0; }
  void leave(IEventRepository& store) const;
  /// 0 until it has joined.
  [[nodiscard]] std::uint64_t id() const noexcept { return relay_.running ? relay_.id : 0; }
  /// The ids of the other relays that run.
  [[nodiscard]] std::vector<std::uint64_t> others(IEventRepository& store) const;

 private:
  ListedRelay relay_;
  std::string file_;
  int directory_{-1};  ///< holds the lock
};

}  // namespace waybill::cli
