// Reads the kernel's counters for this process's TCP connections, for the benchmark of bytes on the wire.

#include "tcp_meter.hpp"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <filesystem>
#include <string>

namespace waybill::bench {
namespace {

std::map<std::uint64_t, TcpTraffic> open_connections() {
  std::map<std::uint64_t, TcpTraffic> connections;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    const int descriptor = std::stoi(entry.path().filename().string());
    tcp_info info{};
    socklen_t size = sizeof(info);
    struct stat file {};
    if (::getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 && ::fstat(descriptor, &file) == 0)
      connections[file.st_ino] = {info.tcpi_bytes_acked, info.tcpi_bytes_received,
                                  std::uint64_t{info.tcpi_segs_out} + info.tcpi_segs_in};
  }
  return connections;
}

}  // namespace

TcpMeter::TcpMeter() {
  for (const auto& [inode, traffic] : open_connections()) preexisting_socket_inodes_.insert(inode);
}

void TcpMeter::sample() {
  for (const auto& [inode, traffic] : open_connections())
    if (!preexisting_socket_inodes_.contains(inode)) traffic_by_inode_[inode] = traffic;
}

TcpTraffic TcpMeter::total() const {
  TcpTraffic sum;
  for (const auto& [inode, traffic] : traffic_by_inode_) {
    sum.sent += traffic.sent;
    sum.received += traffic.received;
    sum.packets += traffic.packets;
  }
  return sum;
}

}  // namespace waybill::bench
