#pragma once
// The URL options that all stores on a server have.

#include "sql/shared_options.hpp"

namespace waybill::remote {

inline constexpr OptionSpec kConvertOption{"convert", OptionType::boolean, "false",
                                           "init: if you created the table biz_outbox_event yourself, alter it to "
                                           "match waybill's definition; writers wait while the table is copied"};
inline constexpr OptionSpec kAttemptsOption{"attempts", OptionType::integer, "10000",
                                            "how many failed delivery attempts, of all events together, the store "
                                            "keeps in the history that `waybill show` prints; 0: none",
                                            "0..1000000"};

}  // namespace waybill::remote
