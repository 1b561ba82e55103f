#pragma once
// Assertion helpers for the conformance checks of store_contract.hpp and transport_contract.hpp, which must work
// without a test framework.

#include <exception>
#include <functional>
#include <stdexcept>
#include <string>
#include <vector>

namespace waybill::testing {

/// Each entry names a rule that is broken, and what was expected. The list is empty if all rules hold.
using Violations = std::vector<std::string>;

namespace contract {

inline void expect(bool holds, const char* what) {
  if (!holds) throw std::logic_error(std::string("expected ") + what);
}

inline void try_rule(Violations& violations, const char* rule, const std::function<void()>& check) {
  try {
    check();
  } catch (const std::exception& error) {
    violations.push_back(std::string(rule) + ": " + error.what());
  }
}

}  // namespace contract
}  // namespace waybill::testing
