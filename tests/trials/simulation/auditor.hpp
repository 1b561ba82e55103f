#pragma once
// Decides whether a history was right. It knows the contract (docs, the ports' comments) and what it observes: the
// store's answers and what reaches the destinations. Nothing of the engine is used but its vocabulary of types.

#include <array>
#include <map>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <utility>

#include "core/internal/write_once_table.hpp"
#include "simulation/accounts.hpp"
#include "simulation/scenario.hpp"
#include "waybill/scheduled_change.hpp"
#include "waybill/transport.hpp"

namespace waybill::simulation {

/// A promise that was not kept. No std::exception: nothing in the engine can catch it.
struct Violation {
  std::string check;  ///< short and stable: `fencing`
  std::string what;
};

class Auditor {
 public:
  Auditor(const Scenario& scenario, const StoreClock& clock) : scenario_(scenario), clock_(clock) {}

  // What the store answered at `now`, by the caller's clock; `heard`: the caller got the answer.
  void appended(std::span<const NewEvent> events, std::span<const AppendResult> results, Timestamp now);
  /// It said that it is full.
  void refused(std::span<const NewEvent> events) const;
  void claimed(const ClaimRequest& request, const ClaimResult& result, Timestamp now, const Caller& caller, bool heard);
  void settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses, Timestamp now);
  void extended(std::span<const Token> tokens, std::span<const SettleStatus> statuses, Timestamp now, Duration lease);
  /// The store has looked for expired leases; it is asked which waits it has started again.
  void restarted(IEventRepository& store, Timestamp now);
  void expired(std::span<const ExpiredLease> leases, std::size_t limit, Timestamp now) const;
  /// `filter` names an event or asks for dead ones, no more.
  void requeued(const EventFilter& filter, std::size_t count, Timestamp now);
  void cancelled(const EventFilter& filter, std::size_t count, Timestamp now);
  /// The application has asked for the time `due`, or else for a cancel.
  void changed_scheduled(const std::string& event_no, std::optional<Timestamp> due, ChangeAnswer answer, Timestamp now);
  /// The store is asked which ones went when it did not move all.
  void archived(Timestamp before, std::size_t limit, std::size_t count, IEventRepository& store);
  void purged(Timestamp before, std::size_t limit, std::size_t count, IEventRepository& store);
  /// The store's rows and sums against the books. `thorough`: archived events one by one, too.
  void compare(IEventRepository& store, bool thorough);
  /// Counts a call of the store. A comparison reads all rows, so the more there are, the more calls lie between two.
  [[nodiscard]] bool is_comparison_due() { return ++calls_ % (50 + accounts_.opened()) == 0; }

  // What the destination of a route saw and said.
  void offered(const Event& event, Duration budget, bool is_in_batch);
  void reached(const Event& event);
  /// `now`: by the relay's clock.
  void answered(const Event& event, const Outcome& outcome, Timestamp now);
  /// A relay that nothing has hindered has ended in good order.
  void shut_down(const Caller& caller) const;

  // What the store answered to a write-once connection.
  void completed(std::span<const Completion> events, std::span<const SettleStatus> statuses, bool purges,
                 Timestamp now);
  void read_leases(std::string_view note, const Caller& caller, Timestamp now);
  /// A name that is new in the note is the caller's, who goes by it from then on.
  void wrote_leases(std::string_view before, std::string_view after, Caller& caller);
  [[nodiscard]] int partitions_of(const Caller& caller) const;
  // What passed between a relay and its write-once connection. Others act during a call, so its beginning counts.
  /// Returns the next of the numbers that order all moments of a history.
  [[nodiscard]] std::uint64_t moment() { return ++moments_; }
  /// `earliest` is the lowest reading of the caller's clock during the call.
  void handed_out(const ClaimRequest& request, const ClaimResult& result, const Caller& caller, std::uint64_t begun,
                  Timestamp earliest);
  void handing_back(std::span<const Settlement> settlements, Timestamp now);
  void handed_back(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses);
  /// A heartbeat was answered.
  void kept(std::span<const Token> tokens, std::span<const SettleStatus> statuses, std::uint64_t begun,
            Timestamp now) const;
  void gone(const Caller& caller);

  // When faults are over.
  /// Can still be delivered without anybody's help.
  [[nodiscard]] std::size_t movable() const;
  /// From `now` on a lease that is over is taken back within `recovery`. Each event is delivered within the time that
  /// its lease, back-off or schedule says, and that of those before it, and both of these.
  void set_deadlines(Timestamp now, Duration recovery, Duration delivery);
  void check_deadlines(Timestamp now) const;
  void everything_delivered() const;
  [[nodiscard]] std::size_t held() const;
  [[nodiscard]] std::size_t accepted() const noexcept { return accounts_.opened(); }
  /// Returns nullptr for an event that has left the store.
  [[nodiscard]] const Account* account(std::int64_t id) const { return accounts_.find(id); }
  /// Returns whether the event's row waits for another one of its aggregate.
  [[nodiscard]] bool is_behind(const Account& account, Timestamp now) const {
    return is_blocked(account, {}, now) || is_overtaken(account);
  }
  [[nodiscard]] bool was_cancelled(std::int64_t id) const { return cancelled_.contains(id); }
  /// For a reader: ids differ from store to store.
  [[nodiscard]] std::string name_of(std::int64_t id) const;

 private:
  /// What became of one claim of an event.
  struct Attempt {
    std::optional<Timestamp> due;  ///< before the claim
    std::optional<Outcome> outcome;
    std::uint64_t disturbances{0};  ///< of the clock, when the event was first offered
    Timestamp at{};
    std::optional<Timestamp> claimed{};  ///< Set with the outcome.
    bool follows_failure{false};         ///< It was sent right after an earlier event of its aggregate had failed.
    int offers{0};                       ///< after the first with less than the whole time
    int failures{0};  ///< The event had so many failures before. Only write-once histories keep the count.
  };
  using Claim = std::tuple<std::int64_t, std::int32_t, std::string>;  ///< A claim is the id, the version and the owner.
  /// An event that a relay has got without a claim, and has not settled.
  struct Unclaimed {
    Caller caller;
    std::uint64_t since{0};
    bool settling{false};  ///< The relay has begun to store its success.
  };
  /// What is known of one program's lease on partitions.
  struct Lease {
    Timestamp until{};
    std::array<std::uint64_t, 2> partitions{};  ///< Of each route.
    std::uint64_t doubtful_until{0};  ///< Others saw that it had run out, and up to this moment it was not renewed.
  };

  [[nodiscard]] static Claim key_of(const Token& token) { return {token.id, token.version, token.owner}; }
  [[nodiscard]] bool is_sound_since(const Caller& caller, std::uint64_t moment) const;
  void check_holds_partitions(const ClaimResult& result, const Caller& caller) const;
  void check_handed_out(const Account& account, const std::set<std::int64_t>& taken, const Caller& caller,
                        std::uint64_t begun, Timestamp earliest) const;
  void complete(Account& account, Timestamp now);
  void purge(std::int64_t id);

  [[nodiscard]] bool is_blocked(const Account& account, const std::set<std::int64_t>& taken, Timestamp now) const;
  [[nodiscard]] bool is_overtaken(const Account& account) const;
  void note_passed(const Account& account, const std::set<std::int64_t>& taken);
  void check_claimed(const ClaimRequest& request, const Event& event, Timestamp now);
  void check_shares(const ClaimRequest& request, const std::set<std::int64_t>& taken, Timestamp now) const;
  void check_nothing_missed(const ClaimRequest& request, const ClaimResult& result, Timestamp now) const;
  void check_outcome(const Settlement& settlement, const Account* account, Timestamp now) const;
  [[nodiscard]] bool is_plain(const Attempt& attempt) const;
  void check_retry_time(const Settlement& settlement, const Attempt& attempt, const Account& account,
                        Timestamp now) const;
  void apply(const Settlement& settlement, Account& account, Timestamp now);
  void drop_oldest(std::size_t appended);
  void compare_row(const Event& row) const;
  void compare_sums(IEventRepository& store) const;
  void compare_days(IEventRepository& store) const;
  [[nodiscard]] std::vector<std::int64_t> finished_before(Timestamp before, bool archived_too) const;
  [[nodiscard]] bool is_movable(const Account& account) const;
  void excuse_if_out_of_the_way(Account& account) const;

  const Scenario& scenario_;
  const StoreClock& clock_;
  Accounts accounts_;
  std::map<Claim, Attempt> attempts_;
  std::map<Claim, Unclaimed> unclaimed_;
  std::map<std::string, Lease, std::less<>> leases_;  ///< The key is the program.
  std::set<std::int64_t> cancelled_;
  std::size_t calls_{0};
  std::uint64_t moments_{0};
  std::int64_t last_id_{0};
  std::map<std::tuple<Day, std::string, Status>, std::uint64_t> purged_by_day_;
  std::size_t purged_{0};
  std::size_t dropped_{0};
};

}  // namespace waybill::simulation
