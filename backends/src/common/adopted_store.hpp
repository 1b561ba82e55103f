#pragma once
// An adopted table at work in a repository: new rows are brought into the delivery table, and the rows say what became
// of their events.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "common/adopted_table.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// One connection's view of an adopted table. Thread-confined; runs within the repository's transactions.
///
/// Rows behind the newest known key are looked at with every claim; all rows that say they are not finished, every so
/// often: a late commit carries a smaller key, and a person may have set an old row to pending again. Such a look takes
/// time in proportion to what is unfinished, so the next one waits ten times as long as it took. Where order counts,
/// whatever is new is looked for among all: a late commit may be what comes before it.
class AdoptedStore {
 public:
  virtual ~AdoptedStore() = default;
  AdoptedStore(const AdoptedStore&) = delete;
  AdoptedStore& operator=(const AdoptedStore&) = delete;

  [[nodiscard]] const AdoptedTable& table() const noexcept { return table_; }
  /// What is looked at once, when a store is opened, because it walks an index: throws StorageError `schema` for a row
  /// whose status means nothing, which would never be delivered. Tells `log`, if it is there, what findings() warns of.
  void check_at_start(const LogSink& log);
  /// For `doctor`: those of the table, and the rows that can't be delivered.
  [[nodiscard]] std::vector<Finding> findings();

  /// Inserts into the table itself. Throws as AdoptedTable::append_text() and appended().
  [[nodiscard]] std::vector<AppendResult> append(std::span<const NewEvent> events, Timestamp now);
  /// In the table, or else in its archive.
  [[nodiscard]] std::optional<Event> find(std::string_view event_no);
  /// What `scan` claims of the delivery table, with what is new in the table, and without what was taken back there.
  template <class Scan>
  [[nodiscard]] ClaimResult claim(const ClaimRequest& request, Scan scan) {
    const bool more = bring_in(request.limit, request.ordering == Ordering::aggregate);
    std::vector<Event> dead = std::exchange(registered_, false) ? give_up_flawed() : std::vector<Event>{};
    ClaimResult result = finished(scan(request), more);
    result.dead = std::move(dead);
    return result;
  }
  /// The rows say what became of their events. Not of the fenced: their rows may have been changed by hand since.
  void show_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses);
  virtual void show(std::span<const std::int64_t> ids) = 0;
  using Ask = std::function<std::vector<Event>(const EventFilter&, const Page&)>;
  /// The events that a command by hand is to change, of rows that no relay has seen too. For a requeue they are read
  /// anew from their rows, which may have been mended; those that are still unfit stay dead and are left out.
  [[nodiscard]] std::vector<Event> to_change(EventFilter filter, Command command, std::size_t limit, const Ask& ask);
  /// What was registered since the last commit is not: the transaction was rolled back.
  void rolled_back() noexcept {
    complete_ = false;
    chunk_ = (chunk_ + 3) / 4;  // the disk may have had no room for so many
  }
  /// Deletes rows that were finished before; how many. Throws `invalid` when nothing tells the time.
  std::size_t purge(Timestamp before, std::size_t limit);

 protected:
  explicit AdoptedStore(AdoptedTable table) : table_(std::move(table)) {}

  /// A row of adopted_flawed.
  template <class Row>
  [[nodiscard]] static Event read_flawed(const Row& row) {
    Event event;
    event.id = row.integer(0);
    event.event_no = row.text(1);
    event.event_type = row.text(2);
    event.publish_channel = row.text(3);
    event.topic = row.optional_text(4);
    event.fail_reason = row.optional_text(5);
    event.publish_status = Status::failed;
    return event;
  }
  /// A row of adopted_bad_rows, in words.
  template <class Row>
  [[nodiscard]] static std::string read_bad_rows(const Row& row) {
    const std::string which = row.integer(1) == 1 ? "the row" : std::to_string(row.integer(1)) + " rows, as that";
    return std::string(row.text(0)) + " in " + which + " with key " + row.optional_text(2).value_or("NULL");
  }

 private:
  using View = AdoptedTable::View;

  /// The event of that view's parameter.
  [[nodiscard]] virtual std::optional<Event> look(View view, std::string_view number) = 0;
  [[nodiscard]] std::optional<Event> find_archived(std::string_view event_no);
  /// The status of some row that the model says nothing of.
  [[nodiscard]] virtual std::optional<std::string> unknown_status() = 0;
  [[nodiscard]] virtual std::int64_t newest_key() = 0;
  /// Unregistered rows from anywhere; how many.
  virtual std::size_t register_all(std::size_t most) = 0;
  /// Unregistered rows behind that key.
  virtual std::size_t register_behind(std::int64_t key, std::size_t most) = 0;
  /// Delivery rows that were delivered longer ago than that.
  [[nodiscard]] virtual std::vector<std::int64_t> done(Duration ago, std::size_t most) = 0;
  /// Delivery rows that were given up, and whose rows were changed by hand since.
  [[nodiscard]] virtual std::vector<std::int64_t> stale(std::size_t most) = 0;
  virtual void forget(std::span<const std::int64_t> ids) = 0;
  virtual void refresh(std::span<const std::int64_t> ids) = 0;
  /// What registering and refresh() have marked as unfit; give_up() must follow in the same transaction.
  [[nodiscard]] virtual std::vector<Event> flawed() = 0;
  virtual void give_up(std::span<const std::int64_t> ids) = 0;
  /// What is wrong with the first so many unfinished rows.
  [[nodiscard]] virtual std::vector<std::string> bad_rows(std::int64_t among) = 0;
  /// False: the number is there.
  virtual bool insert(const NewEvent& event, Timestamp now) = 0;
  virtual std::size_t remove_finished(Timestamp before, std::size_t limit) = 0;
  virtual void remove(std::span<const std::string> keys) = 0;

  bool bring_in(std::size_t most, bool ordered);
  bool look_at_all(std::size_t most);
  void tidy();
  std::vector<Event> give_up_flawed();
  [[nodiscard]] Finding row_finding(std::int64_t among);
  [[nodiscard]] ClaimResult finished(ClaimResult claimed, bool more);

  AdoptedTable table_;
  bool registered_{false};  ///< the running claim has brought rows in
  bool complete_{false};    ///< everything up to newest_ was registered once
  std::int64_t newest_{0};  ///< only where the key is the events' id: others do not rise
  std::size_t chunk_{0};
  std::chrono::steady_clock::time_point rest_until_{};
};

}  // namespace waybill::backends
