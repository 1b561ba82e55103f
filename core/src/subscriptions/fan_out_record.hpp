#pragma once
// A mark is an event's fan-out record. Its text says which event it stands for and which subscriptions got that event.
//
// It begins with `~` if deliveries were cancelled together with the event. Eight letters follow, a fingerprint of the
// event; the marks of earlier releases have none, and fit any event. Then comes the id of each subscription with one
// character for the fate of its delivery, and perhaps a reason between two control characters.

#include <unordered_map>

#include "records.hpp"

namespace waybill::subscribed {

/// Returns the text of a mark for this event that names no subscription yet.
[[nodiscard]] std::string new_mark(const Event& event, bool with_time);
/// Returns whether the mark is this event's, and not that of an earlier event with the same id.
[[nodiscard]] bool is_mark_of(std::string_view takers, const Event& event, bool with_time);

using Marks = std::unordered_map<Id, std::string>;
/// Returns the text for each of the events that has a mark.
[[nodiscard]] Marks marks_among(Tables& tables, Tables::IdList events);

/// Reads and changes the subscriptions in a mark's text, which must outlive it. A delivery that is neither queued nor
/// held has arrived, unless its fate says otherwise.
class Takers {
 public:
  enum class Fate : char { given = ',', cancelled = 'c', expired = 'x', withdrawn = 'w' };

  explicit Takers(std::string& text) : text_(text) {}
  [[nodiscard]] std::optional<Fate> find(Id subscription) const;
  [[nodiscard]] Ids all() const;
  /// Returns the subscriptions whose deliveries may be unfinished.
  [[nodiscard]] Ids given() const;
  /// Returns the reason that was recorded with the fate, or an empty string.
  [[nodiscard]] std::string reason(Id subscription) const;
  /// Appends a subscription that is not among them.
  void add(Id subscription);
  void set(Id subscription, Fate fate, std::string_view reason = {});
  /// Gives the event again to those whose deliveries were withdrawn with it, and returns them.
  Ids restore();

 private:
  struct Entry {
    Id subscription{0};
    std::size_t fate{0};  ///< The index of the fate's character.
    std::size_t end{0};   ///< The index just after the reason.
  };
  [[nodiscard]] std::optional<Entry> entry_from(std::size_t place) const;
  [[nodiscard]] std::optional<Entry> entry_of(Id subscription) const;

  std::string& text_;
};

}  // namespace waybill::subscribed
