#pragma once
// Whether this build has subscriptions. Code that every build has calls them under `if constexpr`, so that a device
// does not link them.

namespace waybill {

#ifdef WAYBILL_WITH_SUBSCRIPTIONS
inline constexpr bool kWithSubscriptions = true;
#else
inline constexpr bool kWithSubscriptions = false;
#endif

}  // namespace waybill
