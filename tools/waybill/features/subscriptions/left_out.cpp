// Takes the place of this folder in a build without subscriptions. The other verbs then have nothing to say of them.

#include <nlohmann/json.hpp>

#include "features/subscriptions/allowed_destinations.hpp"
#include "features/subscriptions/report.hpp"
#ifdef WAYBILL_WITH_SERVE
#include "api/api.hpp"
#endif

namespace waybill::cli {

void add_allow_destination(CLI::App&, std::vector<std::string>&, const char*) {}
AllowedDestinations allowed_destinations(const std::vector<std::string>&) { return {}; }

EventDeliveries deliveries_of_event(IEventRepository&, const Event&) { return {}; }
std::optional<std::size_t> expire_deliveries(IEventRepository&) { return std::nullopt; }
nlohmann::ordered_json subscription_counts_json(const StoreCounts&, const StoreHealth&) { return {}; }
void add_deliveries(const EventDeliveries&, const std::vector<Problem>&, std::string&) {}
void print_subscription_counts(const StoreCounts&, const StoreHealth&) {}
void print_deliveries(const EventDeliveries&, const std::vector<Problem>&, const Session&) {}

#ifdef WAYBILL_WITH_SERVE
std::span<const api::Endpoint> api::subscription_endpoints() { return {}; }
#endif

}  // namespace waybill::cli
