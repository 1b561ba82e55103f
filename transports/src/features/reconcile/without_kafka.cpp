// Takes the place of this folder's other sources in a build without Kafka.

#include "waybill/transports/topic_arrivals.hpp"

#ifdef WAYBILL_WITHOUT_KAFKA  // The linter reads all sources of a folder as one unit.
namespace waybill {

std::unique_ptr<IArrivals> open_topic_arrivals(const Url& /*topics*/) {
  throw ConfigError("this build can't read a topic; build with -DWAYBILL_WITH_KAFKA=ON");
}

}  // namespace waybill
#endif
