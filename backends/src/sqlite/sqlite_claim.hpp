#pragma once
// Finding claimable events: three small index scans with shares, ordering by aggregate, and cursors that keep a claim
// short when many rows in front may not be taken.

#include <limits>
#include <string>
#include <unordered_map>
#include <vector>

#include "sql/claim/claim_passes.hpp"
#include "sql/claim/holding_events.hpp"
#include "sql/claim/scheduled_order.hpp"
#include "sqlite/sqlite_order_index.hpp"
#include "sqlite/sqlite_statement.hpp"

namespace waybill::sqlite {

/// One relay's view of the claimable rows. Thread-confined; its methods run within a write transaction.
///
/// Without ordering and with every route open, each scan starts at the front of its index and takes what it meets.
/// Otherwise rows may have to be passed over, and cursors keep the claim short: NewEventCursor for new events, a place
/// in time for retries and scheduled ones.
class ClaimScanner final : public backends::ClaimPasses {
 public:
  explicit ClaimScanner(Statements& statements) : statements_(statements) { cursor_.expect_ids_in_order(); }

  /// Without `writes`, which is for claims of one event, the row stays as it is.
  [[nodiscard]] ClaimResult claim(const ClaimRequest& request, Timestamp now, bool writes);
  void start_over() noexcept override;
  /// Rows that were passed over are looked at again after a while.
  [[nodiscard]] bool has_passed_rows() const noexcept { return cursor_.engaged(); }
  /// Any row may have changed since the last claim, also among those that it has passed over.
  void note_change() noexcept override;
  /// Another connection has committed, which may count time in another unit.
  void note_commit() noexcept { units_unsure_ = true; }
  [[nodiscard]] OrderIndex& order_index() noexcept { return order_index_; }

 private:
  /// In front of all ids: plain SQL may give some below 0.
  static constexpr std::int64_t kNoStart = std::numeric_limits<std::int64_t>::min();
  struct Aggregate {
    std::int64_t last_taken{kNoStart};
    bool closed{false};
    std::vector<std::int64_t> new_ids;  ///< Without the whole index, its new events up to `front_end_`.
    /// Once the claim has come to a scheduled event of it, the events that it may take, by rising id.
    std::optional<std::vector<std::int64_t>> run;

    /// Returns the next of those.
    [[nodiscard]] std::optional<std::int64_t> next_of_run() const;
  };

  bool begin_passes() override;
  TimedWalk walk_timed(Source source, Place from, std::size_t most) override;
  bool take_new() override;
  std::vector<Place> list_due_retries(std::size_t most) override;
  std::vector<std::int64_t> list_new_events(std::size_t most) override;
  void take_listed(std::span<const std::int64_t> ids) override;
  void end_passes() override;
  /// Takes what the scan meets, and returns true at its end.
  bool take_all(Statement& scan, std::size_t most);
  Walk walk(std::int64_t after, std::int64_t until, std::size_t most) override;
  std::size_t follow(std::span<const std::int64_t> hints, std::int64_t until, std::size_t most) override;
  [[nodiscard]] bool may_take(const Statement& row);
  [[nodiscard]] bool blocked(const Statement& row, Aggregate& aggregate);
  /// Returns how the first event between `after` and the row holds the aggregate, as far as the index by aggregate has
  /// it. Returns nullopt if that has too many scheduled ones and `may_give_up`.
  [[nodiscard]] std::optional<backends::Hold> earlier_hold(const Statement& row, std::int64_t after, bool may_give_up);
  void read_run(const Statement& row, Aggregate& aggregate);
  /// Reads the new events before this id. Returns false if they are too many.
  [[nodiscard]] bool read_front(std::int64_t id);
  /// Reads a whole row for take().
  [[nodiscard]] Event read(const Statement& row);
  void note_key_types(const Statement& row);
  void take(std::vector<Event> events);
  void read_whole(const Statement& lean_row, std::vector<Event>& found);
  [[nodiscard]] bool has_room(const std::vector<Event>& found, std::size_t most) const noexcept {
    return found.size() < most && !budget_.pass().spent();
  }
  /// take(); how many places that has used up of `most`.
  std::size_t take_places(std::vector<Event> found, std::size_t most);

  Statements& statements_;
  OrderIndex order_index_{statements_};
  backends::HoldingEvents holding_{statements_};
  backends::ScheduledOrder scheduled_order_{statements_, holding_};
  // Of the running claim:
  bool walks_retries_{false};
  bool reads_front_{false};  ///< It keeps order, and the index lacks new events.
  std::int64_t front_end_{kNoStart};
  std::size_t front_room_{0};  ///< So many more new events may be read for that.
  bool writes_{true};
  std::unordered_map<std::string, Aggregate> aggregates_;
  bool byte_keys_{false};  ///< some aggregate was named by a BLOB, which the index keeps apart from the same text
  std::vector<std::int64_t> odd_;  ///< read, and to be mended before they are taken
  // Kept between claims:
  bool timed_changed_{false};  ///< rows may have changed behind a walk over retries or scheduled events
  bool units_unsure_{true};    ///< due times may be in another unit than microseconds
};

}  // namespace waybill::sqlite
