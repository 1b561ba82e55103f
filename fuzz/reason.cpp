// Reasons of failures, which hold what destinations answered.

#include "fuzz.hpp"
#include "waybill/admin.hpp"
#include "waybill/routing.hpp"

namespace waybill::fuzz {

void check(std::string_view input) {
  const std::string cause = cause_of({.fail_reason = input});
  must(cause.size() <= input.size(), "a cause is no longer than its reason");
  if (utf8_length(input)) must(glob_match(cause, input), "a cause, as a glob, finds its reason");
}

}  // namespace waybill::fuzz
