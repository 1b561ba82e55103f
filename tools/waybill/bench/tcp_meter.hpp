#pragma once
// What this process has sent and received over TCP, as the kernel counts it.

#include <cstdint>
#include <map>
#include <set>

namespace waybill::bench {

struct TcpTraffic {
  std::uint64_t sent{0};  ///< Bytes, with those of TLS, and without the headers of TCP and IP.
  std::uint64_t received{0};
  std::uint64_t packets{0};  ///< Both directions count, and so do bare acknowledgements.
};

/// Counts the connections that are opened after it was made. Thread-compatible.
class TcpMeter {
 public:
  TcpMeter();
  /// Reads the counters of the open connections. What a connection carries after its last sample() is missed.
  void sample();
  [[nodiscard]] TcpTraffic total() const;

 private:
  std::set<std::uint64_t> preexisting_socket_inodes_;
  std::map<std::uint64_t, TcpTraffic> traffic_by_inode_;
};

}  // namespace waybill::bench
