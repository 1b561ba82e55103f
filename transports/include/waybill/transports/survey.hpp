#pragma once
// Checks a destination before it is used, as `waybill setup` and `doctor` do. A "survey" validates and completes the
// URL, tries to connect, and returns what it has found as a list of findings. It sends no event. See
// docs/start/setup.md.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/finding.hpp"
#include "waybill/registry.hpp"

namespace waybill {

struct DestinationSurvey {
  /// The URL as a route takes it. A webhook's own parameters have moved into `query`, and a broker has a topic.
  std::string url{};
  std::vector<Finding> findings{};  ///< A destination that can't be reached is a warning, since its events would wait.
};

/// Takes an address as it was copied from elsewhere. It checks the options and their files, and connects to a broker
/// or a web server, which may take the URL's `connect_timeout`. `has_topic` says whether the events can have a topic.
/// `context` is that of a transport. Throws ConfigError for what no relay could deliver to.
[[nodiscard]] DestinationSurvey survey_destination(std::string_view url, bool has_topic, OpenContext context = {});

/// Names the settings of a broker, and the options of its URL, by which it can lose a message that it has confirmed.
/// Each finding is named `durability`; other destinations have none. It connects to the broker if that has settings
/// to ask for, and sends no message. survey_destination() includes these findings.
[[nodiscard]] std::vector<Finding> durability_findings(std::string_view url);

}  // namespace waybill
