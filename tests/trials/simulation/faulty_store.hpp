#pragma once
// One caller's connection to the store: it fails, forgets to answer, and sees its caller die. The auditor hears what
// the store itself said.

#include <string>
#include <vector>

#include "core/internal/store_services.hpp"
#include "simulation/hooked_tables.hpp"
#include "simulation/world.hpp"
#include "support/forwarding_services.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/scheduled_change.hpp"

namespace waybill::simulation {

/// It belongs to the process of the thread that opens it.
class FaultyStore final : public test::ForwardingServices, private IWriteOnceTable {
 public:
  explicit FaultyStore(World& world)
      : ForwardingServices(world.open_store()), world_(world), process_(*Process::current()) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override;
  ClaimResult claim(const ClaimRequest& request) override;
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override;
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override;
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override;
  std::vector<ExpiredLease> expired(std::size_t limit) override;
  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override;
  std::size_t archive(Timestamp before, std::size_t limit) override;
  std::size_t purge_through(IEventRepository& outer, PurgeRequest request) override;
  RollupResult rollup(std::size_t limit) override;
  Timestamp now() override;
  std::optional<std::string> note(std::string_view name) override;
  void set_note(std::string_view name, std::string_view value) override;
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override;
  IWriteOnceTable* write_once_table() override {
    return inner_services_.write_once_table() != nullptr ? this : nullptr;
  }
  ISubscriptionTables* subscription_tables() override;
  /// Does what an outbox does in the application's transaction: it reschedules by `delay`, or else cancels.
  ChangeAnswer change_scheduled(const std::string& event_no, std::optional<Duration> delay);

 private:
  NewEvents list_new(const NewEventsRequest& request) override;
  UnclaimedEvents read_unclaimed(std::span<const std::int64_t> ids, std::size_t max_bytes) override;
  std::vector<SettleStatus> complete(std::span<const Completion> events, bool purge) override;
  std::optional<Timestamp> last_position() override;
  std::vector<std::string> note_names(std::string_view prefix) override;
  void erase_notes(std::span<const std::string> names) override;

  /// Reads are many, so few of them meet a fault, or a relay would hardly get to write.
  template <class Call>
  auto read(const char* what, Call call) -> decltype(call());
  [[nodiscard]] IWriteOnceTable& table() { return *inner_->services().write_once_table(); }
  /// Makes the call, or not, and tells `watch(answer, now, heard)` what came of it. `readings`: a caller who dies
  /// within the transaction does so when the store reads the clock for this time; 0: not then.
  template <class Call, class Watch>
  auto meddle(const char* what, Call call, Watch watch, int readings = 1) -> decltype(call());
  /// As meddle(), for a call without an answer. `watch` gets `heard` alone.
  void meddle_with_write(const char* what, const std::function<void()>& call, const std::function<void(bool)>& watch);
  void take_time();
  void refuse(const char* what);
  void delay(const char* what, int times_as_likely = 1);
  /// The caller never hears of it, or dies.
  [[noreturn]] void leave(const char* what, bool dies, const char* when);
  [[nodiscard]] std::string list(std::span<const Settlement> settlements) const;
  void watch_claim(const ClaimRequest& request, const ClaimResult& result, Timestamp now, bool heard);
  void watch_settlements(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses,
                         Timestamp now);

  World& world_;
  Process& process_;
  std::optional<HookedTables> tables_;
};

}  // namespace waybill::simulation
