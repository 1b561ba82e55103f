// Reads `postgres://user[:password]@host[:port]/database?options`.

#include <array>

#include "waybill/backends/postgres.hpp"

namespace waybill {
namespace {

constexpr std::array<OptionSpec, 2> kPostgresOptions{{
    {"schema", OptionType::text, "", "schema of the tables; default: as the role's search_path says"},
    {"timeout", OptionType::duration, "30s", "how long to wait for the answer to a statement", "1s..1h"},
}};

}  // namespace

std::span<const OptionSpec> postgres_option_specs() noexcept { return kPostgresOptions; }

PostgresOptions postgres_options(const Url& url, const OpenContext& context) {
  const Options given(url, kPostgresOptions);
  Url plain = url;
  plain.query.clear();
  return {.connection = plain.to_string(),
          .schema = given.text("schema"),
          .timeout = given.duration("timeout"),
          .mode = context.mode,
          .table = context.table,
          .clock = context.clock,
          .log = context.log};
}

}  // namespace waybill
