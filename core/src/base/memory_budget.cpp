// Chooses how many bytes an in-memory queue may use by default: an eighth of the memory that the machine, the cgroup
// and the resource limits allow this process.

#include "core/internal/memory_budget.hpp"

#include <sys/resource.h>
#include <sys/sysinfo.h>

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <limits>
#include <string>

namespace waybill {
namespace {

// By default, a queue may use the available memory divided by this number.
constexpr std::uint64_t kMemoryToQueueBudgetRatio = 8;

/// Lowers `bytes` to the memory limit of the process's cgroup, and to those of all cgroups above it.
std::uint64_t capped_by_cgroup_limit(std::uint64_t bytes) {
  std::ifstream groups("/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    if (!line.starts_with("0::")) continue;
    const std::string path = line.substr(3) + "/";
    for (std::size_t end = path.find('/'); end != std::string::npos; end = path.find('/', end + 1)) {
      std::ifstream file("/sys/fs/cgroup" + path.substr(0, end) + "/memory.max");
      if (std::uint64_t most = 0; file >> most) bytes = std::min(bytes, most);
    }
  }
  return bytes;
}

}  // namespace

std::size_t queue_budget(std::size_t wanted) {
  if (wanted > 0) return wanted;
  std::uint64_t bytes = capped_by_cgroup_limit(std::numeric_limits<std::size_t>::max());
  struct sysinfo machine {};
  if (::sysinfo(&machine) == 0) bytes = std::min(bytes, std::uint64_t{machine.totalram} * machine.mem_unit);
  for (const auto resource : {RLIMIT_DATA, RLIMIT_AS})
    if (rlimit limit{}; ::getrlimit(resource, &limit) == 0) bytes = std::min<std::uint64_t>(bytes, limit.rlim_cur);
  return static_cast<std::size_t>(bytes / kMemoryToQueueBudgetRatio);
}

}  // namespace waybill
