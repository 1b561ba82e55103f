#pragma once
// The words by which cure_for() recognises Waybill's own errors of a destination. This header is internal to Waybill
// and not meant for users.
//
// An error is stored as text, in an event's fail_reason and in the state of its route. Another process chooses the
// advice from that text, and may be of another release. So these words are a stored format and must never change. The
// words around them may.

#include "waybill/detail/cxx20.hpp"

namespace waybill::error_marks {

// Handlers
inline constexpr const char* kTheHandler = "the handler ";
inline constexpr const char* kHandlerServiceUnresponsive =
    "the service does not answer; it is suspended, or a handler blocks it";
inline constexpr const char* kAllHandlersHang = "every running handler is past its time limit";
inline constexpr const char* kNoHandlerFor = "no handler for";
inline constexpr const char* kHandlerHasNotReturned = "has not returned within";

// Programs, standard output and ZeroMQ
inline constexpr const char* kCannotStart = "can't start '";
inline constexpr const char* kStandardOutput = "standard output";
inline constexpr const char* kSubscribersAre = "subscribers are";

// Redis
inline constexpr const char* kNotThePrimary = "not the primary";
inline constexpr const char* kClusterRedirections = "cluster's redirections";
inline constexpr const char* kTooFewReplicasConfirmed = "replicas have confirmed";

// AWS
inline constexpr const char* kNoAwsCredentials = "no AWS credentials";
inline constexpr const char* kNoSuchQueue = "no such queue or topic";
inline constexpr const char* kInvalidAwsName = "valid name in AWS";
inline constexpr const char* kKmsKeyUnusable = "its KMS key can't be used";
inline constexpr const char* kClockDiffersFromAws = "the relay's clock differs from that of AWS";
inline constexpr const char* kThrottledByAws = "throttled by AWS";

// HTTP and connections
inline constexpr const char* kDestinationNotAllowed = "not an allowed destination";
inline constexpr const char* kNoConnection = "no connection";
inline constexpr const char* kNoWholeAnswer = "no whole answer";
inline constexpr const char* kResponseIsNotHttp = "the answer is no HTTP";
inline constexpr const char* kHostHasNoAddress = "DNS: the host has no address";
inline constexpr const char* kProxyHasNoAddress = "DNS: the proxy has no address";
inline constexpr const char* kProxyRefuses = "the proxy refuses";
inline constexpr const char* kTlsFailed = "TLS failed";
inline constexpr const char* kUntrustedCertificate = "TLS: the certificate is not trusted";
inline constexpr const char* kOwnCertificateUnusable = "TLS: our own certificate can't be used";
inline constexpr const char* kCaFileUnreadable = "TLS: the file of authorities can't be read";

}  // namespace waybill::error_marks
