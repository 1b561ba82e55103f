#pragma once
// Ports of this machine, for servers that are measured.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace waybill::bench {

[[nodiscard]] std::uint16_t free_port();
/// Somebody listens there.
[[nodiscard]] bool answers(std::uint16_t port);
/// Sends these HTTP requests, whole texts, over so many connections that are kept, each with one at a time; all on the
/// calling thread and with as little work as can be, because who asks shares the machine with the server. Throws at an
/// answer that is not 2xx.
void send_requests(std::uint16_t port, const std::vector<std::string>& requests, std::size_t connections);

}  // namespace waybill::bench
