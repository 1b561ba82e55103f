#pragma once
// The one way in for files, pipes and bodies: decompression, encoding, framing, events. See docs/reference/input.md.

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/transports/detail/framing.hpp"

namespace waybill::input {

/// An event, or what stands in its place. Limits are not checked.
struct Item {
  Place place{};
  NewEvent event{};       ///< of one that is refused only the aggregate, if that can be made out
  std::string refusal{};  ///< empty: it is taken
  bool is_cloudevent{false};
  std::size_t bytes{0};  ///< of its text
  Warnings warnings{};   ///< those that no item before it had
  /// With ReadOptions::keeps_proof, an event whose line was checked as a whole is here instead of in `event`.
  std::optional<waybill::detail::CheckedEvent> checked{};
};

/// Reads events in time that grows with the bytes, and in the memory that the longest needs. Thread-confined.
/// Unless the input is `live`, all of it may throw FormError, however many events have come: so store none before
/// the end, or before another reader's check(). What the source throws passes through.
class EventReader {
 public:
  /// Borrows the source.
  EventReader(ISource& source, ReadOptions options);

  /// nullopt at the end.
  [[nodiscard]] std::optional<Item> next();
  /// Goes to the end without making events: throws exactly when next() would.
  void check();
  /// Plain JSON objects in lines: what is left from any event's line on is an input too.
  [[nodiscard]] bool is_lines() const { return is_lines_ && !text_->counts_returns(); }
  /// Returns whether next() may wait for a producer.
  [[nodiscard]] bool is_live() const { return options_.live; }

 private:
  void read_through(std::unique_ptr<ISource> stage);
  [[nodiscard]] std::optional<Record> next_record();
  void check_encoding(const Record& record) const;
  void parse(Record& record, Item& item);
  void inspect(Item& item, Warnings& warnings) const;

  ReadOptions options_;
  /// A small gzip file can inflate to gigabytes, so only this much is inflated in search of the next record that fits.
  const std::size_t most_inflated_{4 * options_.max_record + (16U << 20)};
  std::size_t allowance_{most_inflated_};
  Window bytes_;
  std::vector<std::unique_ptr<ISource>> stages_;
  Window* text_{&bytes_};  ///< behind the last stage
  std::unique_ptr<IFraming> framing_;
  bool is_lines_{true};
  bool cloudevents_;  ///< the last record was one, so the next is tried as one first
  std::set<std::string> warned_;
};

}  // namespace waybill::input
