// Write-once's delivery records, in the store and in a relay's memory, against a plain list of what was delivered.

#include <algorithm>
#include <map>
#include <set>

#include "models/trial.hpp"
#include "support/forwarding_services.hpp"
#include "waybill/write_once.hpp"
#include "write_once/unwritten_rows.hpp"

namespace waybill::test {
namespace {

using write_once::DeliveryRecord;

/// Divides most of the store's events among records, each with its own time.
std::vector<DeliveryRecord> random_records(Dice& dice, MemoryStore& memory) {
  std::vector<DeliveryRecord> records(1 + dice.below(6));
  for (const Event& event : dice.some_of(all_events(*memory.store), 80)) {
    const std::size_t at = dice.below(records.size());
    const Timestamp sent = kNow - 1s * static_cast<int>(10 - at);
    records[at].push_back({event.id, fingerprint_of_number(event.event_no, event.version), sent, sent + 5ms});
  }
  std::erase_if(records, [](const DeliveryRecord& record) { return record.empty(); });
  return records;
}

std::vector<DeliveryRecord> stored_records(IEventRepository& store) {
  std::vector<DeliveryRecord> records;
  for (const auto& name : write_once::record_names(store)) records.push_back(write_once::read_record(store, name));
  return records;
}

/// A store that saves several notes in one commit, as a server does. It only counts them.
class BatchingStore final : public ForwardingServices, private IWriteOnceTable {
 public:
  using ForwardingServices::ForwardingServices;
  IWriteOnceTable* write_once_table() override { return this; }

  std::size_t notes_in_commit{0};

 private:
  bool set_notes(std::span<const Note> notes) override { return (notes_in_commit = notes.size()) > 0; }
  NewEvents list_new(const NewEventsRequest&) override { return {}; }
  UnclaimedEvents read_unclaimed(std::span<const Id>, std::size_t) override { return {}; }
  std::vector<SettleStatus> complete(std::span<const Completion>, bool) override { return {}; }
  std::optional<Timestamp> last_position() override { return std::nullopt; }
  std::vector<std::string> note_names(std::string_view) override { return {}; }
  void erase_notes(std::span<const std::string>) override {}
};

/// The list of UnwrittenRows, with every answer worked out from all entries.
struct PlainUnwritten {
  struct Entry {
    DeliveryRecord record;
    std::optional<Timestamp> locked_at{};
    bool is_reserved{false};
  };

  std::vector<DeliveryRecord> reserve(Timestamp now) {
    std::vector<DeliveryRecord> records;
    std::size_t rows = 0;
    for (Entry& entry : entries) {
      const bool rests = entry.locked_at && std::chrono::abs(now - *entry.locked_at) < 500ms;
      if (entry.is_reserved || rests || rows >= write_once::kDeferredRowsPerTxn) continue;
      entry.is_reserved = true;
      rows += records.emplace_back(entry.record).size();
    }
    return records;
  }
  void require_same(const write_once::UnwrittenRows& rows) const {
    Ids ids;
    std::optional<Timestamp> oldest;
    bool has_locked = false;
    for (const Entry& entry : entries) {
      for (const Completion& event : entry.record) ids.push_back(event.id);
      if (!entry.locked_at && !oldest) oldest = entry.record.front().delivered;
      has_locked = has_locked || entry.locked_at;
    }
    std::sort(ids.begin(), ids.end());
    REQUIRE(rows.ids() == ids);
    REQUIRE(rows.size() == ids.size());
    REQUIRE(rows.oldest_delivery_time() == oldest);
    REQUIRE(rows.has_locked_rows() == has_locked);
    REQUIRE(rows.written_event_count() == written);
  }

  std::vector<Entry> entries;
  std::uint64_t written{0};
};

/// Ends a write that has failed, or has found the rows of some records partly locked.
void end_random_write(Dice& dice, const std::vector<const DeliveryRecord*>& records, Timestamp now,
                      write_once::UnwrittenRows& rows, PlainUnwritten& plain) {
  const bool has_failed = dice.percent(30);
  std::vector<DeliveryRecord> locked;
  for (const DeliveryRecord* record : records) {
    const auto entry = std::find_if(plain.entries.begin(), plain.entries.end(),
                                    [&](const auto& one) { return one.record.front() == record->front(); });
    entry->is_reserved = false;
    if (has_failed) continue;
    plain.written += record->size();
    plain.entries.erase(entry);
    if (dice.percent(30)) locked.push_back({record->back()});
  }
  for (const DeliveryRecord& left : locked) plain.entries.push_back({left, now});
  rows.end_write(records, has_failed ? nullptr : &locked, now);
}

}  // namespace

TEST_CASE("delivery records are read as they were saved, the earliest first") {
  for_each_seed(300, [](Dice& dice) {
    const MemoryStore memory;
    std::vector<DeliveryRecord> records(dice.below(5));
    Timestamp sent{Duration{dice.one_of({5, 95'000})}};  // The names of later times may sort first as texts.
    Unwritten expected;
    for (DeliveryRecord& record : records) {
      sent += dice.between(1us, 9ms);
      const Timestamp delivered = sent + dice.between(0s, 1s);
      for (Id id = 0; record.empty() || dice.percent(80); ++expected.events) {
        id += dice.one_of<Id>({1, 1, 1, 2, 36, Id{1} << 50});
        record.push_back({id, dice.one_of({0U, 35U, UINT32_MAX, static_cast<unsigned>(dice.next())}), sent, delivered});
      }
      expected.oldest = expected.oldest.value_or(sent);
    }
    write_once::save_records(*memory.store, records);
    REQUIRE(stored_records(*memory.store) == records);
    REQUIRE(count_unwritten(*memory.store).events == expected.events);
    REQUIRE(count_unwritten(*memory.store).oldest == expected.oldest);
  });
}

TEST_CASE("delivery records that a store has saved in one commit are not saved one by one as well") {
  const MemoryStore memory;
  BatchingStore batching(make_memory_repository(memory.database));
  write_once::save_records(batching, std::vector<DeliveryRecord>{{{1, 0, kNow}}, {{2, 0, kNow}}});
  CHECK(batching.notes_in_commit == 2);
  CHECK(stored_records(*memory.store).empty());
}

TEST_CASE("a delivery record with any damaged word is discarded whole, so that its events are delivered again") {
  for_each_seed(300, [](Dice& dice) {
    const MemoryStore memory;
    const std::string name = write_once::name_of({{40, 0, kNow}, {41, 0, kNow}, {45, 0, kNow}});
    const auto read = [&](const std::vector<std::string>& words) {
      std::string text;
      for (const std::string& word : words) text += (text.empty() ? "" : " ") + word;
      memory.store->set_note(name, text);
      return write_once::read_or_discard_record(*memory.store, write_once::record_names(*memory.store).at(0));
    };
    std::vector<std::string> words{"1", "77", "14:a", "b", "4:c"};
    REQUIRE(read(words).size() == 3);
    const std::size_t at = dice.below(words.size());
    words[at] = at == 0 ? dice.word({"2", "x"})
                        : dice.word({"?", "0:a", "-1:a", ":a", "4:", "4:zzzzzzz", "1y2p0ij32e8e7:a", "a b"});
    CAPTURE(words);
    REQUIRE(read(words).empty());
    REQUIRE(write_once::record_names(*memory.store).empty());
  });
}

TEST_CASE("writing the rows of delivery records finishes the events that were delivered, and no others") {
  for_each_seed(100, [](Dice& dice) {
    MemoryStore memory;
    IEventRepository& store = *memory.store;
    const Ids ids = memory.append(dice, 30);
    std::vector<DeliveryRecord> records = random_records(dice, memory);
    std::map<Id, Timestamp> delivered;
    for (DeliveryRecord& record : records)
      for (Completion& event : record)
        if (dice.percent(15))
          event.fingerprint = fingerprint_of_number("an earlier event with this id");
        else
          delivered[event.id] = event.delivered;
    // These cancels come while the events are in flight. A later one would first write the rows.
    for (const Id id : dice.some_of(ids, 20)) memory.cancel(id);
    write_once::save_records(store, records);

    const auto is_pending = [&](const DeliveryRecord& record) { return is_new_event(memory.row(record.front().id)); };
    REQUIRE(std::ssize(write_once::pending_record_names(store)) ==
            std::count_if(records.begin(), records.end(), is_pending));
    const std::vector<Event> before = all_events(store);
    for (const Event& event : before) {
      const bool has_arrived = delivered.contains(event.id);
      REQUIRE(recorded_delivery(store, event) ==
              (has_arrived && is_new_event(event) ? std::optional(delivered[event.id]) : std::nullopt));
      REQUIRE(is_cancelled_too_late(store, event) == (has_arrived && !is_new_event(event)));
    }
    REQUIRE(write_recorded(store, [] { return false; }) == records.size());
    REQUIRE(write_recorded(store) == 0);
    REQUIRE(write_once::record_names(store).empty());
    for (const Event& event : before) {
      const bool has_arrived = delivered.contains(event.id);
      const Event after = memory.row(event.id);
      REQUIRE(after.publish_status == (has_arrived && is_new_event(event) ? Status::succeeded : event.publish_status));
      REQUIRE(is_cancelled_too_late(store, after) == (has_arrived && !is_new_event(event)));
    }
  });
}

TEST_CASE("a relay loads each of the store's delivery records once, and none that is too young") {
  for_each_seed(100, [](Dice& dice) {
    MemoryStore memory;
    memory.append(dice, 30);
    const std::vector<DeliveryRecord> records = random_records(dice, memory);
    write_once::save_records(*memory.store, records);
    write_once::UnwrittenRows rows;
    std::set<Id> expected;
    for (int loads = 0; loads < 3; ++loads) {
      const Duration least_age = 1s * dice.between(4, 11);
      rows.load(*memory.store, kNow, least_age);
      for (const DeliveryRecord& record : records)
        for (const Completion& event : record)
          if (kNow - event.sent >= least_age) expected.insert(event.id);
      REQUIRE(rows.ids() == Ids(expected.begin(), expected.end()));
    }
  });
}

TEST_CASE("each unwritten row is with one worker at a time, and is known until its write has succeeded") {
  for_each_seed(100, [](Dice& dice) {
    write_once::UnwrittenRows rows;
    PlainUnwritten plain;
    std::vector<std::vector<const DeliveryRecord*>> writes(3);
    Timestamp now = kNow;
    for (int step = 0; step < 40; ++step) {
      now += dice.one_of<Duration>({1ms, 200ms, 500ms, -700ms});
      std::vector<const DeliveryRecord*>& write = dice.pick(writes);
      if (dice.percent(45)) {
        DeliveryRecord record(dice.percent(8) ? 500 : 1 + dice.below(4));
        Id id = Id{1000} * (step * 17 % 40);  // Records don't come in the order of their ids.
        for (Completion& event : record) event = {++id, 0, now, now};
        plain.entries.push_back({record, dice.percent(25) ? std::optional(now) : std::nullopt});
        rows.add(record, plain.entries.back().locked_at);
      } else if (write.empty()) {
        write = rows.begin_write(now);
        std::vector<DeliveryRecord> reserved;
        for (const DeliveryRecord* record : write) reserved.push_back(*record);
        REQUIRE(reserved == plain.reserve(now));
      } else {
        end_random_write(dice, std::exchange(write, {}), now, rows, plain);
      }
      plain.require_same(rows);
    }
  });
}

}  // namespace waybill::test
