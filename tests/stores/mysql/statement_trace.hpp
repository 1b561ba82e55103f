#pragma once
// Which SQL this program sends: its calls of the client library go by way of this one's.

#include <functional>
#include <set>
#include <string>

namespace waybill::test {

/// The texts prepared or run since the last call, by any thread, with white space made even; each once.
[[nodiscard]] std::set<std::string> take_sent_statements();

/// While it lives, `then` runs once, just before this thread prepares a text that holds `part`.
class BeforePreparing {
 public:
  BeforePreparing(std::string part, std::function<void()> then);
  ~BeforePreparing();
  BeforePreparing(const BeforePreparing&) = delete;
  BeforePreparing& operator=(const BeforePreparing&) = delete;
};

}  // namespace waybill::test
