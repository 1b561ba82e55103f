#pragma once
// What the SQL inboxes share: consume_once() with a function, within the caller's transaction.

#include <functional>
#include <string>
#include <string_view>

#include "waybill/error.hpp"

namespace waybill::backends {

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
bool consume_under_savepoint(Inbox& inbox, std::string_view consumer, std::string_view event_no,
                             const std::function<void()>& work, Execute execute) {
  const InboxSavepointName name;
  execute("SAVEPOINT " + name.text());
  try {
    const bool is_new = inbox.consume_once(consumer, event_no);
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
