#pragma once
// A mark is an event's fan-out record: a text that says which event it stands for and which subscriptions got that
// event. Successful deliveries leave no row behind, so the mark is also the only evidence of them.
//
// The text begins with `~` if deliveries were cancelled together with the event. Eight letters follow, a fingerprint
// that tells the event from a later one with the same id. The marks of earlier releases have no fingerprint, and fit
// any event. Then comes the id of each subscription, with one character for the fate of its delivery, and perhaps a
// reason between two control characters.

#include <unordered_map>

#include "records.hpp"

namespace waybill::subscribed {

using FanOutRecords = std::unordered_map<Id, std::string>;
/// Returns the text for each of the events that has a mark.
[[nodiscard]] FanOutRecords read_fan_out_records(Tables& tables, Tables::IdList events);

/// Reads and edits the list of subscriptions in a mark's text. The text must outlive this object.
class Recipients {
 public:
  /// What became of a delivery. If an `enqueued` one is now neither queued nor held, it has arrived.
  /// `withdrawn` means that it was cancelled because its event was.
  enum class Fate : char { enqueued = ',', cancelled = 'c', expired = 'x', withdrawn = 'w' };

  explicit Recipients(std::string& text) : text_(text) {}
  [[nodiscard]] std::optional<Fate> find(Id subscription) const;
  [[nodiscard]] Ids all() const;
  /// Returns the subscriptions whose deliveries may be unfinished.
  [[nodiscard]] Ids enqueued() const;
  /// Returns the reason that was recorded with the fate, or an empty string.
  [[nodiscard]] std::string reason(Id subscription) const;
  /// Appends a subscription, which must not be listed yet.
  void add(Id subscription);
  void set(Id subscription, Fate fate, std::string_view reason = {});
  /// Undoes the cancel of the event: sets the fate `withdrawn` back to `enqueued`, and returns those subscriptions.
  Ids restore_withdrawn();

 private:
  struct Entry {
    Id subscription{0};
    std::size_t fate_offset{0};  ///< The index of the fate's character.
    std::size_t end_offset{0};   ///< The index just after the reason.
  };
  [[nodiscard]] std::optional<Entry> parse_entry_at(std::size_t place) const;
  [[nodiscard]] std::optional<Entry> entry_of(Id subscription) const;

  std::string& text_;
};

}  // namespace waybill::subscribed
