#pragma once
// Lets reconcile() check delivered events against a Kafka topic, to find those that never arrived. The build must have
// WAYBILL_WITH_RECONCILE.

#include <memory>

#include "waybill/reconcile.hpp"
#include "waybill/url.hpp"

namespace waybill {

/// Takes a source's URL, `kafka://HOST/TOPIC[,TOPIC...]`, whose options `accept` and `number` say where a record has
/// its event number. The result reads all committed records at its first use. It joins no group, commits no offset and
/// creates no topic. This function and the result's methods throw TransportError, and ConfigError for a wrong URL, a
/// topic that does not exist, or records of which none has a number.
[[nodiscard]] std::unique_ptr<IArrivals> open_topic_arrivals(const Url& topics);

}  // namespace waybill
