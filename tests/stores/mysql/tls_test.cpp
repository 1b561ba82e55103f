// TLS: what each setting of the URL demands of the server.

#include "mysql/mysql_fixture.hpp"
#include "mysql/proxy.hpp"

namespace waybill::test {
namespace {

class Tls : protected OnPrivateServers {
 protected:
  Tls() { options = user_with("SELECT, INSERT, UPDATE, DELETE"); }
  void demand_tls() { value_of(server.administrator(), "ALTER USER " + options.user + "@'%' REQUIRE SSL"); }
  [[nodiscard]] std::string authority() const { return "&tls_ca=" + (server.directory() / "tls" / "ca.pem").string(); }
  [[nodiscard]] std::unique_ptr<IEventRepository> open(const std::string& query) const {
    return open_mysql(by_url(options, query));
  }
};

TEST_CASE_METHOD(Tls, "tls=off goes in plain text, the others are encrypted", "[tls]") {
  deliver_one(*open("tls=off"), "e1");
  demand_tls();  // from now on the server itself checks it
  CHECK(is(error_of([&] { (void)open("tls=off"); }), ErrorCode::denied));
  for (const char* query : {"", "tls=preferred", "tls=required"}) deliver_one(*open(query), std::string("by ") + query);
}

TEST_CASE_METHOD(Tls, "a server that offers no TLS never sees the password, and is refused where TLS is demanded",
                 "[tls]") {
  Proxy proxy(options.port);
  proxy.hide_tls();
  options.port = proxy.port();
  for (const char* query : {"tls=required", "tls=verify"})
    CHECK(is(error_of([&] { (void)open(query + authority()); }), ErrorCode::unavailable, {"TLS", "tls="}));
  CHECK(proxy.overheard().empty());
  for (const std::string& query :
       {std::string("tls=preferred"), "tls=preferred" + authority(), "tls=off" + authority()}) {
    value_of(server.administrator(),
             "FLUSH PRIVILEGES");  // MySQL forgets the last login, and wants the password itself
    CHECK(open(query)->backlog().depth() == 0);
  }
  CHECK(proxy.overheard().find(options.user) != std::string::npos);
  CHECK(proxy.overheard().find(options.password) == std::string::npos);
}

TEST_CASE_METHOD(Tls, "tls=verify checks who signed the certificate, and for which host", "[tls]") {
  demand_tls();
  for (const char* host : {"127.0.0.1", "localhost"}) {
    INFO(host);
    options.host = host;
    deliver_one(*open("tls=verify" + authority()), std::string("by ") + host);
  }
  options.host = "127.1";  // the same address by a name that the certificate lacks
  CHECK(is(error_of([&] { (void)open("tls=verify" + authority()); }), ErrorCode::unavailable, {"tls", "127.1"}));
  options.host = "127.0.0.1";
  const TempDir directory;
  const std::string stranger = (directory.path() / "ca.pem").string();
  ProcessOptions openssl;
  openssl.program = "openssl";
  openssl.arguments = {
      "req",   "-x509",        "-newkey", "ec",     "-pkeyopt", "ec_paramgen_curve:prime256v1",         "-nodes",
      "-subj", "/CN=stranger", "-out",    stranger, "-keyout",  (directory.path() / "key.pem").string()};
  REQUIRE(run_process(openssl, "", directory.path()).exit_code == 0);
  for (const std::string& wrong : {"&tls_ca=" + stranger, std::string("&tls_ca=/nowhere/ca.pem"), std::string()})
    CHECK(is(error_of([&] { (void)open("tls=verify" + wrong); }), ErrorCode::unavailable, {"TLS failed", "tls_ca="}));
}

}  // namespace
}  // namespace waybill::test
