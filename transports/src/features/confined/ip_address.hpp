#pragma once
// Tells public IP addresses from those that only this machine or its network can reach, for the allow list.

#include <optional>
#include <string>
#include <string_view>

namespace waybill::transports {

enum class AddressKind {
  global,           ///< public
  private_network,  ///< of a private network
  loopback,
  special_purpose,  ///< link-local, a cloud's metadata service, multicast, reserved
};

struct IpAddress {
  std::string text;  ///< The text is canonical; an IPv4 address that is mapped into IPv6 is spelled as IPv4.
  AddressKind kind;
};

/// Returns nullopt for anything but four decimal numbers or IPv6 without brackets.
[[nodiscard]] std::optional<IpAddress> parse_ip_address(std::string_view text);

}  // namespace waybill::transports
