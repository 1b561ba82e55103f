#pragma once
// The store of the verbs that take events in.

#include <memory>

#include "session.hpp"
#include "waybill/origin.hpp"

namespace waybill::cli {

/// The same store, which now tells senders apart where its table can.
[[nodiscard]] inline std::unique_ptr<IEventRepository> receiving(const Session& session,
                                                                 std::unique_ptr<IEventRepository> store) {
  const Url url = session.store_url();
  const std::string* table = url.option("table");
  if (url.scheme == "memory")
    session.tell("warning: the store memory: ends with this process, and its events are gone; sqlite:FILE keeps them");
  if (chosen_table(table == nullptr ? "" : *table, session.common.table)) return receive_by_number(std::move(store));
  return receive_by_sender(std::move(store));
}

[[nodiscard]] inline std::unique_ptr<IEventRepository> open_receiving(const Session& session) {
  return receiving(session, session.open(OpenMode::read_write));
}

}  // namespace waybill::cli
