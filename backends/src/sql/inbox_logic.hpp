#pragma once
// What the SQL inboxes share: which rows record an event, and consume_once() with a function, within the caller's
// transaction.

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "core/internal/hash.hpp"
#include "waybill/error.hpp"
#include "waybill/event_identity.hpp"

namespace waybill::backends {

/// The rows that record a number's origins have this beginning, and end with 16 digits of the origin's hash.
[[nodiscard]] inline std::string origin_rows_of(std::string_view event_no) {
  constexpr int kShownCharacters = 30;  // With two hashes, they fit the column.
  std::size_t end = 0;
  for (int begun = 0; end < event_no.size(); ++end)
    if ((static_cast<unsigned char>(event_no[end]) & 0xC0U) != 0x80U && ++begun > kShownCharacters) break;
  return std::string(event_no.substr(0, end)) + '~' + detail::hex_digits(detail::fnv1a(event_no));
}

/// Records an event in the inbox, and returns whether it is new. `add` inserts a row unless it is there, and returns
/// whether it did. `count` returns the number of rows from one key to another. The client packages do the same.
///
/// Every event has a row with its number alone. That is all that `reconcile` looks for, and all that is known of an
/// event without an origin, which must count as a repeat of any event with its number. An origin gets a second row.
/// If the number is known and this origin is not, the event is another store's only if such a store is recorded.
/// Otherwise it came before without its origin.
///
/// `count` takes no lock, which on MySQL would cover a gap, so it sees only the caller's snapshot. If that lacks even
/// the number, the other event's origin can't be told. The event then counts as new, rather than be lost.
template <class Add, class Count>
bool record_in_inbox(EventIdentity event, Add add, Count count) {
  const bool is_new_number = add(event.event_no);
  if (event.origin.empty()) return is_new_number;
  const std::string rows = origin_rows_of(event.event_no);
  if (!add(rows + detail::hex_digits(detail::fnv1a(event.origin)))) return false;
  return is_new_number || count(rows + detail::hex_digits(0), rows + detail::hex_digits(UINT64_MAX)) > 1 ||
         count(event.event_no, event.event_no) == 0;
}

/// Names a savepoint after its depth. MySQL drops a savepoint when a second one gets its name, so nested calls need
/// names of their own, also if they go through another inbox of the connection. Thread-confined.
class InboxSavepointName {
 public:
  InboxSavepointName() : text_("waybill_inbox_" + std::to_string(depth_)) { ++depth_; }
  ~InboxSavepointName() { --depth_; }
  InboxSavepointName(const InboxSavepointName&) = delete;
  InboxSavepointName& operator=(const InboxSavepointName&) = delete;

  [[nodiscard]] const std::string& text() const noexcept { return text_; }

 private:
  static inline thread_local unsigned depth_ = 0;
  std::string text_;
};

/// Records the number and then calls `work`, both under one savepoint. `execute` runs a statement on the inbox's
/// connection, on which a transaction must be open.
///
/// The number comes first, since its row makes a concurrent consumer wait. A caller may catch the exception of `work`
/// and commit, as in a batch of events. Deleting only the number would then keep half of the work, and repeat it later.
template <class Inbox, class Execute>
bool consume_under_savepoint(Inbox& inbox, std::string_view consumer, EventIdentity event,
                             const std::function<void()>& work, Execute execute) {
  const InboxSavepointName name;
  execute("SAVEPOINT " + name.text());
  try {
    const bool is_new = inbox.consume_once(consumer, event);
    if (is_new) work();
    execute("RELEASE SAVEPOINT " + name.text());
    return is_new;
  } catch (...) {
    try {
      execute("ROLLBACK TO SAVEPOINT " + name.text());
      execute("RELEASE SAVEPOINT " + name.text());
    } catch (const StorageError&) {
      // A deadlock or a lost connection takes the whole transaction, with the number. The first error tells of that.
    }
    throw;
  }
}

}  // namespace waybill::backends
