#pragma once
// Reads and writes the notes in which a store keeps each source's position and its lost messages.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/url.hpp"

namespace waybill {

/// Returns the URL without its login and without the options that do not choose what is read.
[[nodiscard]] std::string source_name(const Url& url);

/// The position at which a source resumes at its next start.
struct SourcePlace {
  std::string checkpoint{};     ///< The last IConsumer::checkpoint().
  std::size_t wanted_bytes{0};  ///< The size of the payload that last found no room in the store, or 0.

  bool operator==(const SourcePlace&) const = default;
};

[[nodiscard]] SourcePlace read_source_place(IEventRepository& store, const std::string& source);
void write_source_place(IEventRepository& store, const std::string& source, const SourcePlace& place);

/// A source that follows a database's log keeps its position under this name, apart from its SourcePlace.
[[nodiscard]] inline std::string log_place_name(const std::string& source) { return source + " log"; }

/// The entry of this name records that the store has had delayed events from that source, whose rows may change.
[[nodiscard]] inline std::string log_delays_name(const std::string& source) { return source + " delays"; }
/// The entry of this name records up to which event that source has deleted rows.
[[nodiscard]] inline std::string log_cleaning_name(const std::string& source) { return source + " cleaning"; }

/// A source whose `trouble` contains this text is not failing. It is on standby, while another relay reads the log.
/// The list of relays stores the trouble, and other releases read it, so these words must never change.
inline constexpr const char* kAnotherReader = "another relay follows this log";
[[nodiscard]] inline bool stands_by(const std::string& trouble) {
  return trouble.find(kAnotherReader) != std::string::npos;
}

/// What one source could not get from its broker, in all.
struct SourceLosses {
  std::string source;
  std::uint64_t messages{0};
  std::uint64_t uncounted{0};  ///< The losses for which the broker gave no number of messages.
  Timestamp last_time{};
  std::string last_reason;
};

/// `messages` is nullopt when the broker did not tell how many.
void record_loss(IEventRepository& store, const std::string& source, std::optional<std::uint64_t> messages,
                 const std::string& reason);
/// Returns none for an account that has been granted the events alone.
[[nodiscard]] std::vector<SourceLosses> read_losses(IEventRepository& store);
/// Returns a text like `10 messages lost`, or `messages may be lost`.
[[nodiscard]] std::string loss_in_words(std::uint64_t messages, std::uint64_t uncounted);

}  // namespace waybill
