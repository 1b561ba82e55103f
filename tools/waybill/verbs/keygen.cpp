// The verb `waybill keygen`, which makes the keys for ZeroMQ's encryption.

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "output/json_text.hpp"
#include "output/new_file.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/transports/curve_keys.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kKeygenExamples =
    R"(Makes a pair of keys. --out FILE writes both there (readable by you alone) and prints the public one; without it
both are printed. An existing file is not overwritten. Share only public keys. List the subscribers' keys, one a line,
in the file that clients_file= names in the relay's URL. Give the relay's key as server_key= in each subscriber's URL.

Examples:
  waybill keygen --out relay.key > relay.pub
  waybill keygen --out me.key >> clients.keys)";

}  // namespace

Action define_keygen(CLI::App& app, Session& session) {
  const auto out = std::make_shared<std::string>();
  app.add_option("-o,--out", *out, "a new file for both keys")->type_name("FILE");
  app.footer(kKeygenExamples);
  return [out, &session] {
    const CurveKeys keys = make_curve_keys();
    const std::string both = "public " + keys.public_key + "\nsecret " + keys.secret_key + "\n";
    if (!out->empty()) write_new_file(*out, both, 0600);
    const std::string object = object_text({{"public", keys.public_key}, {"secret", keys.secret_key, out->empty()}});
    print(session.common.json ? object + "\n" : out->empty() ? both : "public " + keys.public_key + "\n");
    return kDone;
  };
}

}  // namespace waybill::cli
