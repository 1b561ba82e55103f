#pragma once
// Finds the events that background maintenance may remove, in a table without an index of the time they finished.
//
// A note divides the table's keys into ranges, and has for each the earliest time at which one of its rows can have
// finished. That is the oldest time that was seen there, or else the time of the reading: whatever is inserted or
// finished afterwards, by any program and with any key, is younger. So a range is not read again until that time is
// due. The note only says where to look. The statement that removes a row still tests all of its conditions.

#include <array>

#include "common/open_store.hpp"
#include "common/upkeep/note_words.hpp"
#include "common/upkeep/removal_scope.hpp"
#include "common/upkeep/reread_rest.hpp"
#include "waybill/store_care.hpp"

namespace waybill::backends {

/// Walks once through the due ranges, in the order of their keys. Thread-confined; no transaction may be open.
class DueRows {
 public:
  /// Removes up to so many events, and returns their number.
  using Remove = std::function<std::size_t(const RemovalScope&, std::size_t)>;

  DueRows(OpenStore& store, IEventRepository& front) : store_(store), front_(front) {}

  /// Begins a walk, and returns whether it has anything to remove.
  [[nodiscard]] bool has_any(Removal removal, Timestamp before);
  /// Takes the walk's next step, or begins a walk if the arguments are new. Returns 0 at its end.
  [[nodiscard]] std::size_t step(Removal removal, Timestamp before, std::size_t limit, const Remove& remove);
  /// Implements IOverdueRows::sample_overdue(). Use it in place of a walk.
  [[nodiscard]] std::size_t sample(Removal removal, Timestamp before, std::size_t rows);

 private:
  /// It begins behind the range before it. The last one has no end.
  struct Range {
    KeyBound last{};
    std::int64_t rows{0};
    Timestamp oldest{Timestamp::min()};
  };
  struct Page {
    Range kept{};  ///< The page as it will be without its due rows.
    std::vector<KeyBound> due{};
    Timestamp oldest_due{Timestamp::max()};
    bool is_full{false};
  };

  [[nodiscard]] const char* doing() const { return removal_ == Removal::purge ? "purge" : "archive"; }
  [[nodiscard]] std::string note() const;
  [[nodiscard]] RereadRest& rest() { return rests_[removal_ == Removal::purge ? 0 : 1]; }
  [[nodiscard]] Duration longest_delay() const { return (std::max(begun_, before_) - before_) / 10; }
  void begin(Removal removal, Timestamp before);
  void load();
  void save();
  [[nodiscard]] Page read_page(const KeyBounds& keys, std::int64_t size = kUpkeepPage);
  [[nodiscard]] std::size_t count_due_after(const KeyBound& after, std::size_t rows);
  [[nodiscard]] bool can_remove(const RemovalScope& scope);
  [[nodiscard]] bool find_stretch();
  void read_stretch();
  void put_off_stretch(std::size_t rows);
  void merge_passed();

  OpenStore& store_;
  IEventRepository& front_;
  Removal removal_{Removal::purge};
  Timestamp before_{};
  Timestamp begun_{};
  bool is_walking_{false};
  std::size_t columns_{1};  ///< See Table::bound_columns().
  /// With random keys, every range soon has a row that is due. These rests, one for each Removal, go by `before`.
  std::array<RereadRest, 2> rests_{};
  std::int64_t reread_{0};  ///< The walk has read so many rows again, less those that its due rows were worth.
  std::string noted_{};
  std::vector<Range> ranges_{};
  std::size_t next_{0};  ///< The ranges before this one have been passed.

  // A stretch is the pages that were read last, which are ranges_[stretch_] up to ranges_[next_ - 1].
  std::size_t stretch_{0};
  Timestamp oldest_due_{};
  std::vector<KeyBound> due_{};  ///< These keys of the stretch are in no batch yet.
  KeyBounds batch_{};
  std::size_t in_batch_{0};  ///< So many due rows of the batch are left.
};

}  // namespace waybill::backends
