#pragma once
// A relay that delivers all that waits in a store, once.

#include <filesystem>
#include <memory>

#include "context.hpp"
#include "waybill/relay.hpp"

namespace waybill::bench {

inline constexpr std::size_t kRelayBatch = 100;  // the relay's default

[[nodiscard]] Route route_to(std::unique_ptr<ITransport> transport);

/// Events per second. Throws std::runtime_error when the destination does not take them.
[[nodiscard]] double drain(const Context& context, const std::filesystem::path& file,
                           std::unique_ptr<ITransport> transport);

}  // namespace waybill::bench
