#pragma once
// Classifies libcurl's error codes, and gives each the words for a failure reason. `away` means that the destination
// could not be reached, and `silent` that it was reached but gave no valid answer.

#include <curl/curl.h>

#include <array>

#include "core/internal/error_marks.hpp"
#include "http/http_outcome.hpp"

namespace waybill::transports {

struct CurlError {
  CURLcode code;
  Ended::Kind kind;
  const char* what;
};

inline constexpr std::array<CurlError, 19> kCurlErrors{{
    {CURLE_COULDNT_RESOLVE_HOST, Ended::Kind::away, error_marks::kHostHasNoAddress},
    {CURLE_COULDNT_RESOLVE_PROXY, Ended::Kind::away, error_marks::kProxyHasNoAddress},
    {CURLE_COULDNT_CONNECT, Ended::Kind::away, error_marks::kNoConnection},
    {CURLE_INTERFACE_FAILED, Ended::Kind::away, error_marks::kNoConnection},
    {CURLE_SSL_CONNECT_ERROR, Ended::Kind::away, error_marks::kTlsFailed},
    {CURLE_PEER_FAILED_VERIFICATION, Ended::Kind::away, error_marks::kUntrustedCertificate},
    {CURLE_SSL_CERTPROBLEM, Ended::Kind::away, error_marks::kOwnCertificateUnusable},
    {CURLE_SSL_CIPHER, Ended::Kind::away, error_marks::kTlsFailed},
    {CURLE_SSL_CACERT_BADFILE, Ended::Kind::away, error_marks::kCaFileUnreadable},
    {CURLE_SSL_ISSUER_ERROR, Ended::Kind::away, error_marks::kUntrustedCertificate},
    {CURLE_PROXY, Ended::Kind::away, error_marks::kProxyRefuses},
    {CURLE_OUT_OF_MEMORY, Ended::Kind::away, "out of memory"},
    {CURLE_GOT_NOTHING, Ended::Kind::silent, "reset: the connection was closed without an answer"},
    {CURLE_RECV_ERROR, Ended::Kind::silent, "reset: the connection broke"},
    {CURLE_SEND_ERROR, Ended::Kind::silent, "reset: the connection broke"},
    {CURLE_PARTIAL_FILE, Ended::Kind::silent, "the connection was closed in the middle of the answer"},
    {CURLE_WEIRD_SERVER_REPLY, Ended::Kind::silent, error_marks::kResponseIsNotHttp},
    {CURLE_UNSUPPORTED_PROTOCOL, Ended::Kind::silent, error_marks::kResponseIsNotHttp},
    {CURLE_HTTP2_STREAM, Ended::Kind::silent, "the stream was reset"},
}};

}  // namespace waybill::transports
