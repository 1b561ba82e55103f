package waybill.test;

import java.net.URI;
import java.util.List;
import java.util.Map;

/** Turns Waybill's store URLs into those of the JDBC drivers. */
final class Drivers {
    static final Map<String, List<String>> BY_SCHEME = Map.of("sqlite", List.of("sqlite-jdbc"),
            "mysql", List.of("mysql-connector-j", "mariadb-java-client"), "postgres", List.of("pgjdbc"));

    private Drivers() {
    }

    static String jdbcUrl(String driver, String store) {
        if ("sqlite-jdbc".equals(driver)) return "jdbc:" + store + "?transaction_mode=IMMEDIATE";
        URI uri = URI.create(store);
        String[] user = uri.getUserInfo().split(":", 2);
        String rest = "//" + uri.getHost() + (uri.getPort() < 0 ? "" : ":" + uri.getPort()) + uri.getPath()
                + "?user=" + user[0] + (user.length > 1 ? "&password=" + user[1] : "");
        return switch (driver) {
            case "mysql-connector-j" -> "jdbc:mysql:" + rest + "&cachePrepStmts=true&prepStmtCacheSqlLimit=8192";
            case "mariadb-java-client" -> "jdbc:mariadb:" + rest + "&allowPublicKeyRetrieval=true";
            case "pgjdbc" -> "jdbc:postgresql:" + rest;
            default -> throw new IllegalArgumentException("unknown driver " + driver);
        };
    }
}
