// Resolves `--store NAME` against the [[store]] sections of a configuration file, and makes a session for each store.

#include "config/store_list.hpp"

#include "core/internal/redaction.hpp"

namespace waybill::cli {
namespace {

void apply_listed_store(CommonOptions& common, const ListedStore& store) {
  common.store = common.store_in_file = store.url;
  common.listed_as = store.name;
  if (store.table) common.table = store.table;
  if (!store.sources.empty()) common.sources = store.sources;
  common.has_own_routes = !store.routes.empty();
  if (common.has_own_routes) common.routes = store.routes;
}

}  // namespace

void choose_store(CommonOptions& common, bool to_given) {
  if (common.listed.empty() || common.store.empty()) return;
  for (const ListedStore& store : common.listed)
    if (common.store == store.name || common.store == store.url) {
      apply_listed_store(common, store);
      if (to_given) common.has_own_routes = false;
      break;
    }
  if (common.listed_as.empty() && common.store.find(':') == std::string::npos)
    throw ConfigError("no store '" + redact_url(common.store) + "' in '" + common.config + "'; use " +
                      store_choices(common));
  if (common.listed_as.empty() && !common.store_variable.empty())
    common.warnings.push_back(common.store_variable + " wins over the stores in '" + common.config + "': using " +
                              redact_url(common.store));
  common.listed.clear();
}

std::vector<Session> store_sessions(const Session& session) {
  if (session.common.listed.empty()) return {session};
  std::vector<Session> sessions;
  Session base = session;
  base.common.listed.clear();
  base.common.sources.clear();  // Several stores would each get a share of such a source's messages.
  for (const ListedStore& store : session.common.listed) {
    CommonOptions& common = sessions.emplace_back(base).common;
    apply_listed_store(common, store);
    common.served_as = store.name;
    common.log_prefix = "store " + store.name + ": ";
  }
  return sessions;
}

std::string store_choices(const CommonOptions& common) {
  std::string names;
  for (const ListedStore& store : common.listed) names += (names.empty() ? "" : ", ") + store.name;
  return "--store NAME, one of " + names;
}

}  // namespace waybill::cli
