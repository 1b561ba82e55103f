#pragma once
// Reads one page of the events that match a filter, on a database server. Where no single index serves a filter, the
// page is merged from several queries.

#include "sql/remote/remote_conditions.hpp"

namespace waybill::remote {

[[nodiscard]] Conditions conditions_of(const EventFilter& filter, const Page& page, bool signed_ids = false);
[[nodiscard]] bool may_have(const EventFilter& filter, Status status);

/// One of the queries whose results together make up a page.
struct Part {
  Conditions conditions;
  std::string index_hint;  ///< The hint tells the server which index to use. If it is empty, the server chooses.
  std::string_view statement_name{"list"};  ///< The statement of this name reads the part.
};

/// Reads all parts as of one moment, and merges them into the page.
[[nodiscard]] std::vector<Event> read_parts(Statements& statements, const std::vector<Part>& parts, const Page& page,
                                            std::string_view columns);

}  // namespace waybill::remote
