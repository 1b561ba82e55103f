#pragma once
// Fills in the group of a consumer whose URL names none.

#include <string>
#include <string_view>

#include "waybill/transports/broker_client.hpp"
#include "waybill/url.hpp"

namespace waybill::brokers {

[[nodiscard]] inline bool lacks_group(const Broker& broker, const Url& url) {
  return broker.reader_option == kGroupOption && url.option(std::string{kGroupOption}) == nullptr;
}

[[nodiscard]] inline Url with_default_group(const Broker& broker, Url url, std::string_view group) {
  if (lacks_group(broker, url)) url.query.emplace_back(kGroupOption, group);
  return url;
}

}  // namespace waybill::brokers
