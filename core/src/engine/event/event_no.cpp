// Generates an event number (an event's idempotency key) as a UUID of version 7, which begins with the current time.

#include "core/internal/hash.hpp"
#include "waybill/new_event.hpp"

namespace waybill {

// RFC 9562, 5.7: 48 bits of milliseconds, the version, 12 random bits, the variant, and 62 random bits.
std::string new_event_no() {
  const auto time = std::chrono::floor<std::chrono::milliseconds>(SystemClock{}.now().time_since_epoch());
  std::string text = detail::hex_digits(static_cast<std::uint64_t>(time.count())).substr(4) + detail::random_hex(20);
  text[16] = "89ab"[std::stoul(text.substr(16, 1), nullptr, 16) % 4];
  text[12] = '7';
  for (const std::size_t place : {20U, 16U, 12U, 8U}) text.insert(place, 1, '-');
  return text;
}

}  // namespace waybill
