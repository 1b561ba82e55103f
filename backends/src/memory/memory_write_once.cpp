// Write-once delivery from an in-memory store: a relay reads new events without claiming them, and updates each one
// only after its delivery.

#include "memory_write_once.hpp"

#include "waybill/detail/byte_budget.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill {
namespace {

class MemoryWriteOnceTable final : public IWriteOnceTable {
 public:
  MemoryWriteOnceTable(MemoryDatabase& database, std::uint64_t& seen, WrongTimesLog& wrong_times)
      : db_(database), seen_change_count_(seen), wrong_times_(wrong_times) {}

  // Lists the lowest ids of new events, which are pending and have no due time. For ordered delivery it also lists the
  // "blockers": the other unfinished events, for which the later events of their aggregates must wait.
  NewEvents list_new(const NewEventsRequest& request) override {
    const std::lock_guard lock(db_.mutex);
    const MemoryTable& table = db_.table;
    NewEvents found{.first_due = table.first_due_after(Timestamp::min())};
    for (auto id = table.fresh().begin(); id != table.fresh().end() && found.ids.size() < request.limit; ++id)
      if ((*id < request.skip_first || *id > request.skip_last) && request.partitions.has(table.at(*id).aggregate_id))
        found.ids.push_back(*id);
    seen_change_count_ = db_.changes;
    if (request.most_blockers == 0) return found;
    const Timestamp horizon = db_.options.clock->now() + kHoldHorizon;
    const auto add = [&](std::int64_t id) {
      const Event& event = table.at(id);
      if (request.dead_head == DeadHead::block || !is_dead(event))
        found.blockers.push_back(
            {id, event.aggregate_type, event.aggregate_id, is_scheduled(event) ? event.next_retry_time : std::nullopt});
    };
    for (const IdsByTime* timed : {&table.leases(), &table.retries(), &table.scheduled()})
      for (const auto [time, id] : *timed)
        if (holds_aggregate(table.at(id), horizon)) add(id);
    for (const std::int64_t id : table.dead()) add(id);
    found.incomplete = found.blockers.size() > request.most_blockers;
    return found;
  }

  UnclaimedEvents read_unclaimed(std::span<const std::int64_t> ids, std::size_t max_bytes) override {
    const std::lock_guard lock(db_.mutex);
    UnclaimedEvents read;
    for (ByteBudget budget(max_bytes); read.looked_at < ids.size() && !budget.spent(); ++read.looked_at)
      if (const Event* row = db_.table.find(ids[read.looked_at])) budget.take(read.events.emplace_back(*row));
    return read;
  }

  std::vector<SettleStatus> complete(std::span<const Completion> events, bool purge) override {
    wrong_times_.note(db_.options.clock->now());
    const std::lock_guard lock(db_.mutex);
    const auto subscriptions = db_.notes.find(kSubscriptionsNote);
    // No row is deleted while the store has subscriptions, which may still need the event.
    const bool purges = purge && (subscriptions == db_.notes.end() || subscriptions->second.empty());
    std::vector<SettleStatus> statuses;
    statuses.reserve(events.size());
    for (const Completion& event : events)
      statuses.push_back(complete_one(event, purges) ? SettleStatus::applied : SettleStatus::fenced);
    db_.announce();
    return statuses;
  }

  std::optional<Timestamp> last_position() override {
    const std::lock_guard lock(db_.mutex);
    return db_.replayed ? std::optional(db_.last_claim) : std::nullopt;
  }

  std::vector<std::string> note_names(std::string_view prefix) override {
    const std::lock_guard lock(db_.mutex);
    std::vector<std::string> names;
    for (auto note = db_.notes.lower_bound(prefix); note != db_.notes.end() && note->first.starts_with(prefix); ++note)
      names.push_back(note->first);
    return names;
  }

  void erase_notes(std::span<const std::string> names) override {
    const std::lock_guard lock(db_.mutex);
    for (const std::string& name : names) db_.notes.erase(name);
  }

 private:
  // Marks a delivered event as succeeded, unless its row has changed or is no longer new. The fingerprint covers the
  // event's number and version as they were read. Returns true also if the row has succeeded already, so that the call
  // can be repeated.
  bool complete_one(const Completion& event, bool purges) {
    const Event* row = db_.table.find(event.id);
    if (row == nullptr) return false;
    const bool is_as_read = fingerprint_of_number(row->event_no, row->version) == event.fingerprint;
    CommandInput input;
    input.command = Command::complete;
    input.now = event.delivered;
    input.sent = event.sent;
    if (!is_as_read || !is_new_event(*row) ||
        db_.table.update(event.id, [&](Event& one) { return apply(one, input); }) == nullptr)
      return row->publish_status == Status::succeeded;
    db_.table.finished_at(event.id).update_time = db_.options.clock->now();
    db_.last_claim = std::max(db_.last_claim, event.sent);
    if (!purges) return true;
    db_.purge_row(event.id);
    ++db_.purged;
    return true;
  }

  MemoryDatabase& db_;
  std::uint64_t& seen_change_count_;
  WrongTimesLog& wrong_times_;
};

}  // namespace

std::unique_ptr<IWriteOnceTable> write_once_table_of(MemoryDatabase& database, std::uint64_t& seen,
                                                     WrongTimesLog& wrong_times) {
  return std::make_unique<MemoryWriteOnceTable>(database, seen, wrong_times);
}

}  // namespace waybill
