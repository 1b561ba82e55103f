// Classifies IP addresses as public, private, loopback or special, by tables of CIDR blocks.

#include "features/confined/ip_address.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <span>

namespace waybill::transports {
namespace {

using AddressBytes = std::array<unsigned char, 16>;

struct CidrBlock {
  AddressBytes network_address;
  unsigned prefix_length;
  AddressKind kind;

  [[nodiscard]] bool contains_address(const unsigned char* address) const {
    for (unsigned bit = 0; bit < prefix_length; ++bit)
      if (((address[bit / 8] ^ network_address[bit / 8]) & (0x80 >> (bit % 8))) != 0) return false;
    return true;
  }
};

// A row has the leading bytes of the network's address, and the prefix length: {{172, 16}, 12} is 172.16.0.0/12. In
// both tables the first block that fits decides, and the last fits all.
constexpr auto kIpv4Blocks = std::to_array<CidrBlock>({
    {{100, 100, 100, 200}, 32, AddressKind::special_purpose},  // Alibaba Cloud's metadata
    {{168, 63, 129, 16}, 32, AddressKind::special_purpose},    // Azure's host
    {{0}, 8, AddressKind::special_purpose},                    // Linux takes 0.0.0.0 for this machine
    {{10}, 8, AddressKind::private_network},
    {{100, 64}, 10, AddressKind::private_network},
    {{127}, 8, AddressKind::loopback},
    {{169, 254}, 16, AddressKind::special_purpose},
    {{172, 16}, 12, AddressKind::private_network},
    {{192, 0, 0}, 24, AddressKind::special_purpose},
    {{192, 0, 2}, 24, AddressKind::special_purpose},
    {{192, 88, 99}, 24, AddressKind::special_purpose},
    {{192, 168}, 16, AddressKind::private_network},
    {{198, 18}, 15, AddressKind::private_network},
    {{198, 51, 100}, 24, AddressKind::special_purpose},
    {{203, 0, 113}, 24, AddressKind::special_purpose},
    {{224}, 3, AddressKind::special_purpose},  // multicast, reserved, broadcast
    {{}, 0, AddressKind::global},
});

constexpr auto kIpv6Blocks = std::to_array<CidrBlock>({
    {{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1}, 128, AddressKind::loopback},
    {{0xfd, 0x00, 0x0e, 0xc2}, 32, AddressKind::special_purpose},  // AWS's metadata
    {{0xfd, 0x20, 0x00, 0xce}, 32, AddressKind::special_purpose},  // Google Cloud's
    {{0xfc}, 7, AddressKind::private_network},
    {{0x20, 0x01}, 23, AddressKind::special_purpose},  // Teredo and other protocols
    {{0x20, 0x01, 0x0d, 0xb8}, 32, AddressKind::special_purpose},
    {{0x20, 0x02}, 16, AddressKind::special_purpose},  // 6to4, which leads to any IPv4 address
    {{0x3f, 0xff}, 20, AddressKind::special_purpose},
    {{0x20}, 3, AddressKind::global},
    {{}, 0, AddressKind::special_purpose},
});

constexpr CidrBlock kMappedIpv4{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff}, 96, AddressKind::special_purpose};
/// A network without IPv4 reaches IPv4-only hosts through this block.
constexpr CidrBlock kNat64{{0, 0x64, 0xff, 0x9b}, 96, AddressKind::special_purpose};

AddressKind kind_of_first_matching_block(std::span<const CidrBlock> blocks, const unsigned char* address) {
  return std::find_if(blocks.begin(), blocks.end(), [&](const CidrBlock& one) { return one.contains_address(address); })
      ->kind;
}

IpAddress make_ip_address(int family, const unsigned char* bytes) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  ::inet_ntop(family, bytes, text.data(), INET6_ADDRSTRLEN);
  return {text.data(), family == AF_INET ? kind_of_first_matching_block(kIpv4Blocks, bytes)
                                         : kind_of_first_matching_block(kIpv6Blocks, bytes)};
}

}  // namespace

std::optional<IpAddress> parse_ip_address(std::string_view text) {
  const std::string terminated{text};
  AddressBytes bytes{};
  if (::inet_pton(AF_INET, terminated.c_str(), bytes.data()) == 1) return make_ip_address(AF_INET, bytes.data());
  if (::inet_pton(AF_INET6, terminated.c_str(), bytes.data()) != 1) return std::nullopt;
  const unsigned char* ipv4 = &bytes[12];
  if (kMappedIpv4.contains_address(bytes.data())) return make_ip_address(AF_INET, ipv4);
  IpAddress address = make_ip_address(AF_INET6, bytes.data());
  if (kNat64.contains_address(bytes.data()) && kind_of_first_matching_block(kIpv4Blocks, ipv4) == AddressKind::global)
    address.kind = AddressKind::global;
  return address;
}

}  // namespace waybill::transports
