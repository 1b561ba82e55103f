// Lists the events and messages that were recently dropped or lost. A loss can't be repaired, so it is reported only
// for a limited time.

#include <algorithm>

#include "core/internal/notes.hpp"
#include "core/internal/sorting.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/wording.hpp"
#include "waybill/health.hpp"

namespace waybill {
namespace {

Problem make_loss_problem(std::string name, std::optional<Timestamp> time, std::uint64_t events,
                          const std::string& detail, std::string advice) {
  return {Problem::Kind::lost, std::move(name), {}, time, events, 0, detail, detail, {}, {}, {}, std::move(advice)};
}

/// Returns the store's record of lost data, or nothing if the account may read only the events.
std::string read_data_loss_entry(IEventRepository& store) try {
  return notes::kLosses.read(store);
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::denied) throw;
  return {};
}

std::string drops_in_words(const Stats& stats) {
  std::string classes;
  for (const DroppedClass& one : stats.dropped_by_class)
    classes += (classes.empty() ? ": " : ", ") + std::to_string(one.events) + " of " + one.pattern;
  return "the full buffer has dropped " + counted(stats.dropped, "undelivered event") + " in all" + classes;
}

std::string salvage_in_words(const Salvages& salvages) {
  return "the damaged file was salvaged: " +
         (salvages.report.empty() ? "it has lost " + counted(salvages.lost, "event") + " in all" : salvages.report);
}

}  // namespace

std::vector<Problem> recent_losses(IEventRepository& store, const StoreCounts& counts, Duration period) {
  std::vector<Problem> losses;
  for (const SourceLosses& one : read_losses(store))
    losses.push_back(make_loss_problem(one.source, one.last_time, one.messages,
                                       loss_in_words(one.messages, one.uncounted) + ": " + one.last_reason,
                                       "let the broker keep messages for longer, or keep the source running"));
  const Stats& stats = counts.stats;
  if (stats.last_drop)
    losses.push_back(make_loss_problem("buffer", stats.last_drop, stats.dropped, drops_in_words(stats),
                                       "raise max_events or max_bytes, or see why the relay falls behind"));
  if (stats.salvages)
    losses.push_back(
        make_loss_problem("salvage", stats.salvages->last, stats.salvages->lost, salvage_in_words(*stats.salvages),
                          "put again what producers still have of that time, and have the storage checked"));
  const std::string note = read_data_loss_entry(store);
  if (const std::size_t end = note.find(": "); end != std::string::npos)
    losses.push_back(make_loss_problem("file", parse_time(note.substr(0, end)), 0, note.substr(end + 2),
                                       "put again what producers still have of that time"));
  const Timestamp now = store.now();
  std::erase_if(losses, [&](const Problem& one) { return !one.since || age_of(*one.since, now) >= period; });
  sort_items(losses, [](const Problem& a, const Problem& b) { return a.since > b.since; });
  return losses;
}

}  // namespace waybill
