// The addresses of databases as drivers and ORMs write them.

#include "core/internal/store_url.hpp"
#include "support/catch.hpp"
#include "waybill/error.hpp"
#include "waybill/url.hpp"

namespace waybill::test {
namespace {

TEST_CASE("JDBC and ORM database URLs are converted to Waybill's form without weakening TLS") {
  const std::vector<std::pair<std::string, std::string>> forms{
      {"postgres://app@/shop?host=/run/postgresql&password=p%40", "postgres://app:p%40@/shop?host=/run/postgresql"},
      {"postgresql://:5433/shop?client_encoding=LATIN1", "postgresql://:5433/shop"},
      {"postgresql://a:p@db/shop?schema=x&pgbouncer=true&connection_limit=1", "postgresql://a:p@db/shop?schema=x"},
      {"postgres://db/shop?sslaccept=strict&sslmode=require", "postgres://db/shop?sslmode=verify-full"},
      {"postgres://db/shop?ssl=true", "postgres://db/shop?sslmode=require"},
      {"postgresql+asyncpg://db/shop?ssl=verify-ca", "postgresql://db/shop?sslmode=verify-ca"},
      {"jdbc:postgresql://db/shop?ssl=true&currentSchema=x", "postgresql://db/shop?sslmode=verify-full&schema=x"},
      {"jdbc:postgresql://db/shop?ssl=true&sslmode=require", "postgresql://db/shop?sslmode=require"},
      {"mysql+pymysql://a:p@/shop?unix_socket=/run/m&charset=utf8mb4", "mysql://a:p@/shop?socket=/run/m"},
      {"mysql2://db/shop?ssl_ca=ca.pem", "mysql://db/shop?tls_ca=ca.pem&tls=verify"},
      {"mysql2://db/shop?sslcert=c&sslkey=k&sslca=a",
       "mysql://db/shop?client_cert_file=c&client_key_file=k&tls_ca=a&tls=verify"},
      {"mysql://db/shop?sslcert=a", "mysql://db/shop?tls_ca=a&tls=verify"},
      {"mysql://db/shop?sslaccept=strict&connect_timeout=10", "mysql://db/shop?tls=verify&connect_timeout=10s"},
      {"jdbc:mysql://db:3306/shop?user=a&password=p@ss&useSSL=false&serverTimezone=Asia/Shanghai",
       "mysql://a:p%40ss@db:3306/shop?tls=off"},
      {"jdbc:mariadb://db/shop?sslMode=VERIFY_IDENTITY&useSSL=true", "mariadb://db/shop?tls=verify"}};
  for (const auto& [theirs, ours] : forms) {
    CHECK(Url::parse(theirs).to_string() == ours);
    CHECK(Url::parse(theirs) == Url::parse(ours));
  }
}

void check_store_urls(const std::vector<std::pair<std::string, std::string>>& forms) {
  for (const auto& [theirs, ours] : forms) {
    CHECK(Url::parse(detail::as_store_url(theirs)).to_string() == ours);
    CHECK(Url::parse(ours).to_string() == ours);
  }
}

TEST_CASE("a JDBC URL is converted without its wrappers and tuning options, and keeps its schema") {
  check_store_urls(
      {{"jdbc:postgresql://db:32768/test?loggerLevel=OFF&autosave=always&readOnly=false", "postgresql://db:32768/test"},
       {"jdbc:postgresql:shop?password=a%40b/c", "postgresql://:a%40b%2Fc@localhost/shop"},
       {"jdbc:postgresql://db/shop?currentSchema=a, B&options=-crole=r",
        R"(postgresql://db/shop?options=-crole=r -csearch_path=a,\ B)"},
       {"jdbc:otel:p6spy:mysql://db/shop?cacheServerConfiguration=true&&useSSL=false&useSSL=false&",
        "mysql://db/shop?tls=off"},
       {"jdbc:mysql:replication://a,b:1/shop?sessionVariables=sql_mode='',a=1&table=t", "mysql://a,b:1/shop?table=t"},
       {"jdbc:mariadb://address=(host=::1)(port=1)(type=primary),b/shop?useBulkStmts=true", "mariadb://[::1]:1,b/shop"},
       {"r2dbc:pool:postgresql://db/shop?sslMode=require", "postgresql://db/shop?sslmode=require"}});
  CHECK_THROWS_WITH(Url::parse("jdbc:tc:postgresql:16:///shop"), Catch::Contains("getJdbcUrl"));
  CHECK_THROWS_AS(Url::parse("jdbc:mysql://address=(host=db)(sslMode=REQUIRED)/shop"), ConfigError);
}

TEST_CASE("a driver's security option is translated or kept in the URL, but never silently dropped") {
  check_store_urls(
      {{"jdbc:mariadb://db/shop?useSsl=true", "mariadb://db/shop?tls=verify"},
       {"jdbc:mysql://db/shop?permitMysqlScheme&useSsl=true", "mysql://db/shop?tls=verify"},
       {"jdbc:mariadb://db/shop?useSsl=true&trustServerCertificate=true", "mariadb://db/shop?tls=required"},
       {"jdbc:mysql://db/shop?useSSL=true&allowPublicKeyRetrieval=false&useSSL=false", "mysql://db/shop?tls=required"},
       {"jdbc:postgresql://db/shop?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory",
        "postgresql://db/shop?sslmode=require"},
       {"jdbc:postgresql://db/shop?channelBinding=require&gssEncMode=require",
        "postgresql://db/shop?channel_binding=require&gssencmode=require"}});
  for (const std::string url :
       {"mysql://db/shop?allowPublicKeyRetrieval=false&tlsVersions=TLSv1.3&trustCertificateKeyStoreUrl=a&keyStore=a",
        "mysql://db/shop?socketFactory=a&socksProxyHost=a&serverRSAPublicKeyFile=a&restrictedAuth=a&initSql=a&tabel=a",
        "postgresql://db/shop?sslfactory=a&sslhostnameverifier=a&readOnly=true&targetServerType=secondary&sslmod=a",
        "sqlite:a.db?password=a&mode=ro&vfs=a&_pragma=key(a)&_auth&secure_delete=on&locking_mode=EXCLUSIVE"})
    CHECK(Url::parse("jdbc:" + url).to_string() == url);
}

TEST_CASE("a Go MySQL driver DSN is converted to a mysql:// URL") {
  check_store_urls({{"App:p@/#%?:)@tcp(db:1)/shop?parseTime=true&timeout=90ms&tls=true",
                     "mysql://App:p%40%2F%23%25%3F:)@db:1/shop?tls=verify"},
                    {"app@unix(/run/m.sock)/shop?time_zone=%27UTC%27", "mysql://app@/shop?socket=/run/m.sock"},
                    {"app:p@/shop?time_zone=Asia/Shanghai", "mysql://app:p@127.0.0.1/shop?time_zone=Asia/Shanghai"},
                    {"mysql://app:p%40@tcp([::1]:1)/shop?tls=custom", "mysql://app:p%40@[::1]:1/shop?tls=custom"}});
  CHECK_THROWS_WITH(Url::parse("app:Q?Q@tcp(db:x)/shop"), Catch::Contains("bad port") && !Catch::Contains("Q"));
}

TEST_CASE("a driver's address of SQLite names the same file") {
  check_store_urls(
      {{"jdbc:sqlite:a.db?transaction_mode=IMMEDIATE&busy_timeout=5000&synchronous=OFF&journal_mode=WAL",
        "sqlite:a.db"},
       {"jdbc:p6spy:sqlite:/a%41#.db?busy_timeout=9s", "sqlite:/a%2541%23.db?busy_timeout=9s"},
       {"file:a%41.db?_pragma=busy_timeout(5)&_pragma=locking_mode(NORMAL)&_txlock=immediate&mode=rwc", "sqlite:aA.db"},
       {"file://localhost/a.db?_fk=1&cache=shared&table=t", "sqlite:/a.db?table=t"},
       {"file:./dev.db?connection_limit=1", "sqlite:./dev.db"}});
}

TEST_CASE("each spelling of an in-memory or temporary SQLite database is refused with the same advice") {
  for (const char* text : {"sqlite::memory:",
                           "sqlite::memory:?preset=device",
                           "sqlite:%3Amemory:",
                           ":memory:",
                           "sqlite://:memory:",
                           "sqlite:///:memory:",
                           "sqlite+aiosqlite:///:memory:",
                           "sqlite3::memory:",
                           "sqlite:",
                           "sqlite://",
                           "sqlite:file:",
                           "sqlite:file::memory:",
                           "sqlite:file:a?mode=memory",
                           "file:",
                           "file::memory:?cache=shared",
                           "file:a?mode=memory",
                           "file:/a?vfs=memdb",
                           "jdbc:sqlite:",
                           "jdbc:sqlite::memory:",
                           "jdbc:sqlite::resource:a.db"}) {
    CAPTURE(text);
    CHECK_THROWS_WITH(Url::parse(detail::as_store_url(text)), Catch::Contains("the store memory:, or SqliteTestRelay"));
  }
  for (const char* text : {"memory:", "sqlite:memory", "sqlite:./:memory:", "sqlite:/a/:memory:", "sqlite:file:a.db"})
    CHECK_NOTHROW(Url::parse(text));
}

TEST_CASE("a URL that is not clearly a driver's, or can't be translated, is left unchanged") {
  for (const std::string text :
       {"mysql+mine://db/shop?charset=x", "nats://broker/?password=p&ssl=true", "mysql://db/shop?tls_ca=ca.pem",
        "mysql://db/shop?sslMode=odd", "postgres://db/shop?sslidentity=me.p12", "mysql://user:1/x?pool=@db/shop",
        "exec:login password=p", "exec:load a:p@tcp(db)/shop", "file:out?cache=1", "sqlite:a.db?journal_mode=wal",
        "https://host/a@tcp(b)/c"})
    CHECK(Url::parse(text).to_string() == text);
}

TEST_CASE("a URL is not written so that it would be read as a driver's address") {
  for (const std::string text : {"app:%40/shop", "app:p?a=%40tcp(db)/shop", "mysql://a:p@db/shop?x=@tcp%28b)/c",
                                 "jdbc:mysql%3A//db/shop", "jdbc:tc%3Amysql"})
    CHECK(Url::parse(text).to_string() == text);
}

TEST_CASE("an unescaped password stays hidden in a URL that resembles a Go DSN") {
  for (const char* text : {"mysql2://app:1/Q@tcp(db)/shop", "jdbc:mysql://app:1/Q?k=Q@tcp(db)/shop"}) {
    const Url url = Url::parse(text);
    CHECK_THAT(url.redacted(), !Catch::Contains("Q"));
    CHECK(Url::parse(url.to_string()) == url);
  }
}

TEST_CASE("a KEY=VALUE connection string is refused, and the error does not reveal its password") {
  for (const std::string text :
       {"host=db user=app password=Qa dbname=shop", "host = ::1 password = 'a Q\\' Z'", "password=a:Q@Z host=db",
        "Host=db;Username=app;Password=\"a;Q&Z\";Database=shop", "Server=tcp:db,3306;Uid=app;PWD=a?Q#Z",
        "Driver={Maria};Server=db;Pwd={a;Q}", "host=db\npassword=Q", "pgsql:host=db;password=Q", "mysql:password=Q",
        "postgres:host=db password=Q", "mysql://db/shop;user=app;password=Q",
        "jdbc:sqlserver://db:1433;user=app;password=Q"}) {
    CAPTURE(text);
    CHECK_THROWS_WITH(Url::parse(text),
                      Catch::Contains("list of KEY=VALUE") && !Catch::Contains("Q") && !Catch::Contains("Z"));
    CHECK(redact_url(text).find_first_of("QZ") == std::string::npos);
  }
}

}  // namespace
}  // namespace waybill::test
