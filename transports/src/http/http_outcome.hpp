#pragma once
// What the end of a request says, of its event and of its destination.

#include <optional>
#include <string>
#include <string_view>

#include "waybill/transport.hpp"
#include "waybill/transports/http.hpp"

namespace waybill::transports {

/// How a request ended.
struct Ended {
  enum class Kind {
    answered,
    away,    ///< no connection, or none to trust
    silent,  ///< connected, and too little of an answer came to judge by
  };
  std::size_t tag{0};  ///< as given to HttpClient::start()
  Kind kind{Kind::answered};
  std::string reason{};       ///< not answered: why. Else the start of the answer's body, as MaskedAnswer shows it
  long status{0};             ///< answered
  std::string retry_after{};  ///< answered; empty: none
  std::string location{};     ///< answered; empty: none
  std::string body{};         ///< See Request::wants_body.
  std::string date{};         ///< The answer's Date, if it has that and a Retry-After.
  Duration upload_time{0};    ///< For so long the request was seen to make progress, which its timeout did not count.
};

struct Verdict {
  enum class Blames {
    nobody,
    event,
    either,    ///< the destination is down, or this event is what it can't take
    gone,      ///< the address is gone, or what this one event is about; the event is not at fault
    endpoint,  ///< this address takes nothing now, whatever the event
    host,      ///< none of its addresses does
  };
  Blames blames{Blames::nobody};
  Outcome outcome{};
};

/// Returns whether an answer with this status delivers its events.
[[nodiscard]] bool is_success(long status, const HttpOptions& options) noexcept;

/// By the table of statuses and what the options say otherwise.
[[nodiscard]] Verdict judge(const Ended& ended, const HttpOptions& options, Timestamp now);

/// Returns whether a receiver that can't read a compressed body may answer so. Few say 415: a JSON parser fails with
/// 400, 422 or 500, and the check of a signature with 401 or 403.
[[nodiscard]] bool may_refuse_encoding(const Ended& ended);

/// `Retry-After` of RFC 9110: whole seconds or a date, as a wait of at least 0; nullopt for anything else. A date is
/// by the receiver's clock, so the wait counts from the answer's own `date`, and only without one from `now`.
[[nodiscard]] std::optional<Duration> parse_retry_after(std::string_view value, std::string_view date, Timestamp now);

/// Says in the outcome whom a failure concerns. `is_alone`: the request had no other event.
void name_endpoint(Verdict& verdict, const Ended& ended, EndpointFields fields, bool is_alone);

}  // namespace waybill::transports
