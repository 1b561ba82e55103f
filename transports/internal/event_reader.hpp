#pragma once
// Reads events from a file, a pipe or a request body. Every input passes through the same stages: decompression,
// conversion to UTF-8, framing into records, and parsing. See docs/reference/input.md.

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "transports/internal/framing.hpp"
#include "waybill/event.hpp"

namespace waybill::input {

/// One record of the input: either an event, or the reason why the record was refused. Limits are not checked.
struct Item {
  Place place{};
  NewEvent event{};       ///< For a refused record only the aggregate is set, if it can be made out.
  std::string refusal{};  ///< It is empty if the event is accepted.
  bool is_cloudevent{false};
  std::size_t bytes{0};  ///< The size of the record's text.
  Warnings warnings{};   ///< Only the warnings that no earlier item had.
  /// With ReadOptions::keeps_proof, an event whose JSON was validated during framing may be here instead of in `event`.
  /// The type CheckedEvent spares the store from validating it again.
  std::optional<waybill::detail::CheckedEvent> checked{};
};

/// Reads events in linear time, and with only the memory that the longest record needs. Thread-confined. Unless the
/// input is `live` JSON, any call may throw FormError for the input as a whole, even after many good events. So store
/// no event before the end, or before check() of a second reader has passed. The source's exceptions pass through.
class EventReader {
 public:
  /// Borrows the source.
  EventReader(ISource& source, ReadOptions options);

  /// Returns the next item, or nullopt at the end.
  [[nodiscard]] std::optional<Item> next();
  /// Reads to the end without making events, and throws exactly when next() would.
  void check();
  /// Returns whether the input is uncompressed UTF-8 with JSON objects in lines. Only such an input can be resumed from
  /// an event's line, as with `tail -n +LINE`.
  [[nodiscard]] bool is_lines() const { return can_be_live_ && !is_table_ && !decoded_input_->counts_returns(); }
  /// Returns whether the input is uncompressed UTF-8 whose events stand each by itself, as rows or outside of an array.
  [[nodiscard]] bool can_be_live() const { return can_be_live_; }
  /// Returns whether next() may wait for a producer.
  [[nodiscard]] bool is_live() const { return options_.live; }

 private:
  /// Appends a stage, such as decompression, and makes its output the new `decoded_input_`.
  void add_decoding_stage(std::unique_ptr<ISource> stage);
  [[nodiscard]] std::optional<Record> next_record();
  void check_encoding(const Record& record) const;
  void parse(Record& record, Item& item);
  /// Warns of likely mistakes in a parsed event, and applies ReadOptions::decode_payload.
  void lint_and_decode_payload(Item& item, Warnings& warnings) const;

  ReadOptions options_;
  /// A small gzip file can inflate to gigabytes, so only this much is inflated in search of the next record that fits.
  const std::size_t max_inflated_per_record_{4 * options_.max_record + (16U << 20)};
  std::size_t inflate_bytes_left_{max_inflated_per_record_};
  Window raw_input_;
  std::vector<std::unique_ptr<ISource>> decoding_stages_;
  Window* decoded_input_{&raw_input_};  ///< The output of the last stage.
  std::unique_ptr<IFraming> framing_;
  bool is_table_{false};
  bool can_be_live_{false};
  bool last_was_cloudevent_;  ///< The last record was a CloudEvent, so the next is tried as one first.
  std::set<std::string> reported_warnings_;
};

}  // namespace waybill::input
