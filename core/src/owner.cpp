#include "waybill/owner.hpp"

#include <unistd.h>

#include <array>
#include <cstdio>
#include <random>

namespace waybill {

std::string unique_owner() {
  std::array<char, 65> host{};
  if (::gethostname(host.data(), host.size() - 1) != 0) host[0] = '?';
  std::array<char, 9> random{};
  std::snprintf(random.data(), random.size(), "%08x", std::random_device{}());
  return std::string{host.data()} + ":" + std::to_string(::getpid()) + ":" + random.data();
}

}  // namespace waybill
