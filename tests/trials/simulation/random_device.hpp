#pragma once

#include <cstdint>

namespace waybill::simulation {

/// While it lives, std::random_device gives the numbers of this seed. The engine draws its jitter and its names from
/// it.
class SeededRandomDevice {
 public:
  explicit SeededRandomDevice(std::uint64_t seed);
  ~SeededRandomDevice();
  SeededRandomDevice(const SeededRandomDevice&) = delete;
  SeededRandomDevice& operator=(const SeededRandomDevice&) = delete;
};

}  // namespace waybill::simulation
