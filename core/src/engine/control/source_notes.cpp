// The notes of sources: the position up to which each has read, and the messages that it has lost.

#include "core/internal/source_notes.hpp"

#include <nlohmann/json.hpp>

#include "core/internal/fitted.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/wording.hpp"
#include "engine/store/json_note.hpp"

namespace waybill {
namespace {

/// JSON with what brokers have discarded unread, by readers.
constexpr auto kSourceLossesNote = json_note("waybill.source_losses");

auto source_position_note(const std::string& source) {
  return json_note(fitted(notes::named(notes::kSourcePlace, source)));
}

}  // namespace

std::string source_name(const Url& url) {
  Url name = url;
  name.user.clear();
  name.password.reset();
  name.query.clear();
  for (const char* option : {"queue", "group", "client_id"})
    if (const std::string* value = url.option(option)) name.query.emplace_back(option, *value);
  return name.to_string();
}

SourcePlace read_source_place(IEventRepository& store, const std::string& source) {
  const nlohmann::json note = source_position_note(source).read(store);
  return {text_at(note, "checkpoint"), static_cast<std::size_t>(count_at(note, "wanted_bytes"))};
}

void write_source_place(IEventRepository& store, const std::string& source, const SourcePlace& place) {
  source_position_note(source).write(
      store, json_object({{"checkpoint", place.checkpoint}, {"wanted_bytes", place.wanted_bytes}}));
}

void record_loss(IEventRepository& store, const std::string& source, std::optional<std::uint64_t> messages,
                 const std::string& reason) {
  const std::string now = format_time(store.now());
  const std::string counter = messages ? "messages" : "uncounted";
  kSourceLossesNote.edit(store, [&](nlohmann::json& note) {
    nlohmann::json& entry = object_at(note, source);
    const std::uint64_t sum = count_at(entry, counter) + messages.value_or(1);
    entry[counter] = sum;
    entry["last_time"] = now;
    entry["last_reason"] = reason;
  });
}

std::vector<SourceLosses> read_losses(IEventRepository& store) {
  std::vector<SourceLosses> all;
  nlohmann::json note;
  try {
    note = kSourceLossesNote.read(store);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied) throw;
  }
  if (!note.is_object()) return all;
  for (const auto& [source, entry] : note.items())
    all.push_back({source, count_at(entry, "messages"), count_at(entry, "uncounted"),
                   time_at(entry, "last_time").value_or(Timestamp{}), text_at(entry, "last_reason")});
  return all;
}

std::string loss_in_words(std::uint64_t messages, std::uint64_t uncounted) {
  if (messages == 0) return "messages may be lost";
  return (uncounted > 0 ? "at least " : "") + counted(messages, "message") + " lost";
}

}  // namespace waybill
