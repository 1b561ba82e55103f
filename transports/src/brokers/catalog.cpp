// Looks up the brokers that are linked into this program by their URL scheme.

#include <string>

#include "components.hpp"
#include "waybill/detail/unknown_scheme.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {

std::span<const Broker* const> builtin_brokers() { return transports::linked().brokers; }

const Broker* find_broker(std::string_view scheme) {
  for (const Broker* broker : builtin_brokers())
    if (!scheme.empty() && (scheme == broker->scheme || scheme == broker->tls_scheme)) return broker;
  return nullptr;
}

const Broker& broker_of(const Url& url) {
  if (const Broker* broker = find_broker(url.scheme)) return *broker;
  std::string known;
  for (const Broker* broker : builtin_brokers()) known.append(known.empty() ? "" : ", ").append(broker->scheme);
  throw detail::UnknownScheme(url.scheme,
                              "'" + redacted_with_unknown(url, {}) +
                                  "' names no broker; this build knows: " + (known.empty() ? "none" : known));
}

}  // namespace waybill::brokers
