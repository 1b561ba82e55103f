#include "waybill/backends/open.hpp"

#include "waybill/backends/builtin.hpp"

namespace waybill {
namespace {

Store store_at(std::string_view text, const OpenContext& context, OpenMode first_mode) {
  BackendRegistry backends("store");
  register_builtin_backends(backends);
  backends.check(text);
  Url url = Url::parse(text);
  // Without a name, each connection would get a database of its own.
  if (url.scheme == "memory" && !url.has_authority && url.path.empty()) url.path = "store";
  const BackendRegistry::Factory& open = backends.entries().at(url.scheme).open;

  OpenContext first = context;
  first.mode = first_mode;
  open(url, first);
  return Store([open, url, context] { return open(url, context); });
}

}  // namespace

Store init_store(std::string_view url, const OpenContext& context) { return store_at(url, context, OpenMode::create); }

Store open_store(std::string_view url, const OpenContext& context) { return store_at(url, context, context.mode); }

}  // namespace waybill
