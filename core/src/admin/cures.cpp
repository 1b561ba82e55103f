#include <array>

#include "ascii.hpp"
#include "waybill/health.hpp"

namespace waybill {
namespace {

struct Cure {
  std::array<std::string_view, 6> signs;  ///< The cure fits an error that has one of these, in lower case.
  std::string_view text;
};

/// The first one that fits is given.
constexpr auto kCures = std::to_array<Cure>({
    {{"can't start '"}, "install the program, or correct its path and permissions for the relay's user"},
    {{"not an allowed destination"}, "add it to the relay's allowed destinations, or give it another URL"},
    {{"subscribers are"}, "start the subscribers that its URL requires"},
    {{"http 3"}, "put the address that it redirects to into its URL"},
    {{"http 410"}, "the receiver has retired this address: set another one"},
    {{"http 429"}, "the receiver asks for fewer requests: set a rate for it"},
    {{"http 5"}, "the service behind this address fails or is overloaded: see its log"},
    {{"http 407", "the proxy", "unsupported proxy"}, "check the proxy's address and credentials"},
    {{"http 401", "http 403", "authenticat", "authoriz", "access_refused", "password"},
     "check its credentials, and what they may do at the destination"},
    {{"dns:", "resolve", "lookup", "not known"}, "correct the host's name in its URL, or the relay's DNS"},
    {{"refused"}, "nothing listens there: start the destination, or correct host and port in its URL"},
    {{"certificate"}, "renew the certificate, or name its authority with ca_file= in its URL"},
    {{"tls ", "tls:", "is no http", "is not http"}, "check that the scheme and the port of its URL fit each other"},
    {{"no whole answer"}, "the destination hangs or is slow: see its log, or raise timeout= in its URL"},
    {{"no connection", "timed out", "unreachable"},
     "check that the host runs, and the network and firewall on the way"},
    {{"standard output"}, "check the program that reads the relay's output"},
});

}  // namespace

std::string_view cure_for(std::string_view error) {
  // What follows a status is the receiver's own text.
  const std::string reason =
      in_lower_case(error.starts_with("HTTP ") ? error.substr(0, error.find_first_of(" :", 5)) : error);
  for (const Cure& cure : kCures)
    for (const std::string_view sign : cure.signs)
      if (!sign.empty() && reason.find(sign) != std::string::npos) return cure.text;
  return "check that the destination runs, and see its log";
}

}  // namespace waybill
