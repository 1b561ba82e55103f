// Makes the name under which a process holds leases, `HOST:PID:RANDOM`, and the random hexadecimal digits for it.

#include "core/internal/owner.hpp"

#include <unistd.h>

#include <array>
#include <random>

#include "core/internal/hash.hpp"

namespace waybill {

std::string detail::random_hex(std::size_t count) {
  std::random_device chance;
  std::string digits;
  while (digits.size() < count) digits += hex_digits(chance()).substr(8);
  return digits.substr(0, count);
}

std::string unique_owner() {
  std::array<char, 65> host{};
  if (::gethostname(host.data(), host.size() - 1) != 0) host[0] = '?';
  return std::string{host.data()} + ":" + std::to_string(::getpid()) + ":" + detail::random_hex(8);
}

}  // namespace waybill
