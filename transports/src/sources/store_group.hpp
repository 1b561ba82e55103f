#pragma once
// Keeps the readers of a broker apart. A reader is a store, or one inbox of a store. Two readers with one consumer
// group, one MQTT session or one saved place would each get only a part of the messages, so these are named after the
// reader.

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

/// A reader at a broker that has no groups.
struct StoreReader {
  std::string name{};        ///< It is passed on as brokers::Settings::reader.
  std::string place_name{};  ///< The reader's place is stored under this name.
  /// The store has a place from the time when its readers shared one, and another reader has continued from it.
  bool has_left_shared_place{false};
};

/// Returns the names of this inbox, or of the store itself if `inbox` is empty. Throws StorageError.
[[nodiscard]] StoreReader store_reader(const Url& url, IEventRepository& store, const std::string& origin,
                                       const std::string& inbox);

}  // namespace waybill::input
