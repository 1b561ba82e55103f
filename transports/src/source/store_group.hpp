#pragma once
// Chooses the consumer group of a source whose URL names none. Two stores in one group would each get only a part of
// the messages, so the group is named after the store.

#include <string>

#include "waybill/event_repository.hpp"
#include "waybill/transports/broker_client.hpp"
#include "waybill/url.hpp"

namespace waybill::input {

struct StoreGroup {
  std::string name{};
  std::string place_name{};  ///< The source's place in this group is stored under this name.
};

/// Returns the group that the store has recorded for this path and inbox, after recording one if there is none.
/// `origin` must not be empty. Throws StorageError.
[[nodiscard]] StoreGroup store_group(const brokers::Broker& broker, const Url& url, IEventRepository& store,
                                     const std::string& origin, const std::string& inbox);

}  // namespace waybill::input
