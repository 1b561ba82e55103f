package waybill.internal;

import java.net.URLDecoder;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import waybill.Dialect;

/** Where the relay connects, and as whom. The user and the password may be null. */
public record StoreLogin(String url, String user, String password) {
    private static final Pattern SERVER = Pattern.compile("jdbc:(mysql|mariadb|postgresql):.*", Pattern.DOTALL);
    /** The properties that decide where or how safely a driver connects. The relay translates or refuses each. */
    private static final Pattern DECISIVE = Pattern.compile("(ssl|tls).*|.*(SSL|Ssl|TLS|Tls|Certificate).*"
            + "|(key|trust)Store.*|channelBinding|gssEncMode|currentSchema|options|socketFactory|localSocket");
    /** On MySQL and MariaDB, tables that the relay creates get the driver's zone. */
    private static final Pattern ZONE = Pattern.compile("serverTimezone|connectionTimeZone|timezone");
    private static final String ADVICE = "; name the database in waybill.handlers.store, or with store() of the"
            + " builder. In a test, waybill.handlers.enabled=false turns the handlers off";

    /** Asks the DataSource, or throws an IllegalStateException that says what to set instead. */
    public static StoreLogin of(DataSource dataSource) {
        try {
            DataSource source = PoolSettings.unwrap(dataSource);
            // The connection comes first, because Druid decrypts its password only when it starts.
            try (Connection connection = source.getConnection()) {
                if (Dialect.of(connection) == Dialect.SQLITE) {
                    String file = ask(connection, "SELECT file FROM pragma_database_list WHERE name = 'main'");
                    return new StoreLogin(Program.storeUrl(file.isEmpty() ? ":memory:" : file), null, null);
                }
                PoolSettings settings = PoolSettings.of(source);
                if (settings.url() != null) return ofServer(settings, connection);
                throw new IllegalStateException(source.getClass().getName() + " does not tell its URL and login");
            }
        } catch (SQLException | ReflectiveOperationException | IllegalStateException error) {
            throw new IllegalStateException(
                    "cannot get the handlers' database from the DataSource: " + error.getMessage() + ADVICE, error);
        }
    }

    private static StoreLogin ofServer(PoolSettings settings, Connection connection) throws SQLException {
        // Behind a driver that wraps another, as those of P6Spy and Testcontainers do, the real one knows its URL.
        String url = SERVER.matcher(settings.url()).matches() ? settings.url() : connection.getMetaData().getURL();
        Map<String, String> options = optionsOf(url);
        // MariaDB's driver masks the password in the URL that it reports.
        if ("***".equals(options.get("password"))) {
            options.compute("password", (name, mask) -> optionsOf(settings.url()).get(name));
        }
        settings.properties().forEach((name, value) -> {
            boolean isLogin = "user".equals(name) || "password".equals(name);
            boolean isZone = ZONE.matcher(name).matches() && !url.startsWith("jdbc:postgresql:");
            if (!isLogin && !isZone && !DECISIVE.matcher(name).matches()) return;
            // MySQL's driver prefers a property to the URL's option. The other two prefer the URL.
            if (url.startsWith("jdbc:mysql:") || !options.containsKey(name)) options.put(name, value);
        });
        // A pool may choose the schema or the database after it has connected.
        String address = url.split("\\?", 2)[0];
        if (Dialect.of(connection) == Dialect.POSTGRES) {
            String path = ask(connection,
                    "SELECT setting FROM pg_settings WHERE name = 'search_path' AND source = 'session'");
            if (!path.isEmpty()) options.put("currentSchema", path);
        } else {
            address = address.replaceFirst("(//[^/]*).*", "$1/") + encoded(ask(connection, "SELECT DATABASE()"));
        }
        String user = options.remove("user");
        String password = options.remove("password");
        String query = options.entrySet().stream().map(one -> one.getKey() + "=" + encoded(one.getValue()))
                .collect(Collectors.joining("&"));
        return new StoreLogin(query.isEmpty() ? address : address + "?" + query, user, password);
    }

    private static Map<String, String> optionsOf(String url) {
        Map<String, String> options = new LinkedHashMap<>();
        if (!url.contains("?")) return options;
        // MariaDB's driver takes a value as it is written.
        boolean isEncoded = !url.startsWith("jdbc:mariadb:");
        for (String option : url.substring(url.indexOf('?') + 1).split("&")) {
            if (option.isBlank()) continue;
            String[] parts = option.split("=", 2);
            String value = parts.length == 1 ? "" : parts[1];
            options.put(parts[0].strip(), isEncoded ? URLDecoder.decode(value, StandardCharsets.UTF_8) : value);
        }
        return options;
    }

    private static String encoded(String value) {
        return URLEncoder.encode(value, StandardCharsets.UTF_8).replace("+", "%20");
    }

    private static String ask(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement(); ResultSet result = statement.executeQuery(sql)) {
            return result.next() ? Objects.toString(result.getString(1), "") : "";
        }
    }

    /** Hides the password, which the URL may hold too. */
    @Override
    public String toString() {
        return "the login of " + user;
    }
}
