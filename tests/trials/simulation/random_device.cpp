#include "simulation/random_device.hpp"

#include <sys/random.h>

#include <optional>
#include <random>

#include "simulation/chance.hpp"

namespace waybill::simulation {
namespace {

std::optional<Chance> seeded;

}  // namespace

SeededRandomDevice::SeededRandomDevice(std::uint64_t seed) { seeded.emplace(seed); }
SeededRandomDevice::~SeededRandomDevice() { seeded.reset(); }

}  // namespace waybill::simulation

// libstdc++'s operator() calls this, and a program's own definition hides the library's.
// NOLINTNEXTLINE(bugprone-reserved-identifier, readability-identifier-naming,
// readability-convert-member-functions-to-static)
std::random_device::result_type std::random_device::_M_getval() {
  if (auto& chance = waybill::simulation::seeded) return static_cast<result_type>(chance->next());
  result_type number = 0;
  while (::getrandom(&number, sizeof number, 0) != sizeof number) continue;
  return number;
}
