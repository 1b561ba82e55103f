#pragma once
// The stores that the contract suite runs over. A new store adds itself to store_kinds() and nothing else.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "support/manual_clock.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"
#include "waybill/table_model.hpp"

namespace waybill::test {

struct StoreSettings {
  std::size_t max_events{0};
  bool drop_oldest{false};
  Limits limits{};
};

/// A fresh database with a clock of its own; gone with the object.
class TestDatabase {
 public:
  virtual ~TestDatabase() = default;
  /// Another connection. Close all and open one to see what the database itself remembers.
  [[nodiscard]] virtual std::unique_ptr<IEventRepository> open() = 0;
  /// Of all events, by plain SQL, and nothing else of them. False: this store has no such way.
  [[nodiscard]] bool set_status_by_hand(Status status);
  /// Marks one event as deleted, or takes that back, in the same way.
  [[nodiscard]] bool set_deleted_by_hand(const std::string& event_no, bool deleted);
  /// Replaces the machine's steady time in the stores that are opened afterwards.
  void set_stopwatch(std::function<Duration()> stopwatch) { clock_->stopwatch = std::move(stopwatch); }
  [[nodiscard]] ManualClock& clock() { return clock_->manual; }
  /// Called whenever a store reads the clock: a way into the middle of a call.
  void at_each_reading(std::function<void()> action) { clock_->action = std::move(action); }

 protected:
  [[nodiscard]] std::shared_ptr<const IClock> shared_clock() const { return clock_; }

 private:
  [[nodiscard]] virtual bool run(const std::string& /*sql*/) { return false; }
  [[nodiscard]] virtual std::optional<TableModel> table() const { return std::nullopt; }

  struct Clock final : IClock {
    [[nodiscard]] Timestamp now() const override {
      if (action) action();
      return manual.now();
    }
    [[nodiscard]] Duration steady_time() const override { return stopwatch ? stopwatch() : IClock::steady_time(); }
    ManualClock manual;
    std::function<Duration()> stopwatch;
    std::function<void()> action;
  };
  std::shared_ptr<Clock> clock_ = std::make_shared<Clock>();
};

struct StoreKind {
  std::string name;
  std::function<std::unique_ptr<TestDatabase>(const StoreSettings&)> make;
  bool has_archive{true};     ///< a user's own table has none
  bool can_be_bounded{true};  ///< takes max_events: a device's buffer
  bool keeps_bytes{true};     ///< of JSON; MySQL's type keeps its meaning
  int share_percent{100};     ///< of a property's random inputs: a server takes a hundred times as long for each
  bool is_built_in{true};     ///< Otherwise it has only the eleven functions, and the core does the rest.
};

/// The in-memory store, with which the others are compared.
[[nodiscard]] const StoreKind& reference_kind();
/// Those of this build, without biz_message_event. WAYBILL_TEST_DATABASE narrows this list and the following ones to
/// one database: memory, manual (the example store of the manual), sqlite, mariadb, mysql9 or postgres.
[[nodiscard]] const std::vector<StoreKind>& store_kinds();
/// Those on which the fixture runs a case: the same, but only outbox_kinds() if the database's name ends in `_outbox`.
[[nodiscard]] const std::vector<StoreKind>& fixture_kinds();
/// Those that keep waybill's own table, biz_outbox_event.
[[nodiscard]] const std::vector<StoreKind>& outbox_kinds();
/// Those that have an archive table and daily counts: the same, and biz_message_event. That one has no topics: events
/// lose theirs.
[[nodiscard]] const std::vector<StoreKind>& archiving_kinds();
/// Those that take max_events.
[[nodiscard]] const std::vector<StoreKind>& bounded_kinds();

}  // namespace waybill::test
