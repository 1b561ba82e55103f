#pragma once
// What libcurl's errors say about a destination, and how a reason names them.

#include <curl/curl.h>

#include <array>

#include "http/http_outcome.hpp"

namespace waybill::transports {

struct CurlError {
  CURLcode code;
  Ended::Kind kind;
  const char* what;
};

inline constexpr std::array<CurlError, 19> kCurlErrors{{
    {CURLE_COULDNT_RESOLVE_HOST, Ended::Kind::away, "DNS: the host has no address"},
    {CURLE_COULDNT_RESOLVE_PROXY, Ended::Kind::away, "DNS: the proxy has no address"},
    {CURLE_COULDNT_CONNECT, Ended::Kind::away, "no connection"},
    {CURLE_INTERFACE_FAILED, Ended::Kind::away, "no connection"},
    {CURLE_SSL_CONNECT_ERROR, Ended::Kind::away, "TLS failed"},
    {CURLE_PEER_FAILED_VERIFICATION, Ended::Kind::away, "TLS: the certificate is not trusted"},
    {CURLE_SSL_CERTPROBLEM, Ended::Kind::away, "TLS: our own certificate can't be used"},
    {CURLE_SSL_CIPHER, Ended::Kind::away, "TLS failed"},
    {CURLE_SSL_CACERT_BADFILE, Ended::Kind::away, "TLS: the file of authorities can't be read"},
    {CURLE_SSL_ISSUER_ERROR, Ended::Kind::away, "TLS: the certificate is not trusted"},
    {CURLE_PROXY, Ended::Kind::away, "the proxy refuses"},
    {CURLE_OUT_OF_MEMORY, Ended::Kind::away, "out of memory"},
    {CURLE_GOT_NOTHING, Ended::Kind::silent, "reset: the connection was closed without an answer"},
    {CURLE_RECV_ERROR, Ended::Kind::silent, "reset: the connection broke"},
    {CURLE_SEND_ERROR, Ended::Kind::silent, "reset: the connection broke"},
    {CURLE_PARTIAL_FILE, Ended::Kind::silent, "the connection was closed in the middle of the answer"},
    {CURLE_WEIRD_SERVER_REPLY, Ended::Kind::silent, "the answer is no HTTP"},
    {CURLE_UNSUPPORTED_PROTOCOL, Ended::Kind::silent, "the answer is no HTTP"},
    {CURLE_HTTP2_STREAM, Ended::Kind::silent, "the stream was reset"},
}};

}  // namespace waybill::transports
