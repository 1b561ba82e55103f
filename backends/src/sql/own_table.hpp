#pragma once
// Waybill's own table, biz_outbox_event, in which an event and its delivery state are one row.

#include "sql/claim/repetitions.hpp"
#include "sql/claim/write_once_rows.hpp"
#include "sql/event_row.hpp"
#include "sql/positions.hpp"
#include "sql/table.hpp"

namespace waybill::backends {

/// Implements Table for biz_outbox_event. The outbox needs no mapping, so one set of statements serves all purposes.
/// Each database derives from it to add append() and the findings that `waybill doctor` reports.
class OwnTable : public Table {
 public:
  explicit OwnTable(Statements& statements)
      : Table({.name = {},
               .archive = true,
               .bounded = true,
               .has_external_writers = true,
               .search_writes = false,
               .signed_ids = false}),
        statements_(statements) {}

  Statements& rows() final { return statements_; }
  Statements& view(View /*which*/) final { return statements_; }
  Statements& upkeep() final { return statements_; }
  ClaimResult claim(const ClaimRequest& request, const ClaimScan& scan) final {
    ClaimResult result;
    result.more = !is_claim_allowed(statements_, request);
    if (result.more) return result;
    result = scan();
    remove_archived_duplicates(*this, result);
    if (!request.probe) claim_times_.move_after_last_position(result.events);  // A probe may not have written its row.
    return result;
  }
  void write_back_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) final {
    claim_times_.reset_unsent_claim_times(settlements, statuses);
  }

  std::optional<Event> find(std::string_view event_no) final {
    if (auto event = first_event(statements_.named("find").add(event_no))) return event;
    auto event = first_event(statements_.named("find_archived").add(event_no));
    if (event) event->archived = true;
    return event;
  }

  std::vector<std::int64_t> to_change(EventFilter filter, Command /*command*/, std::size_t limit,
                                      const ListEvents& ask) final {
    return ids_of(ask(filter, Page{limit, false, std::nullopt, false}));
  }

 private:
  Statements& statements_;
  MonotonicClaimTimes claim_times_{statements_};
};

}  // namespace waybill::backends
