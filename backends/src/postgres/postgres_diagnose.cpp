// `waybill doctor` for PostgreSQL.

#include "common/findings.hpp"
#include "postgres/postgres_store.hpp"

namespace waybill::postgres {

std::vector<Finding> Connection::outbox_findings() { return {}; }

std::vector<Finding> Connection::writer_findings(Statements& /*table*/) { return {}; }

std::vector<Finding> findings_of(Store& store) { return {schema_finding(store.rows())}; }

}  // namespace waybill::postgres
