package waybill.test;

import com.zaxxer.hikari.HikariDataSource;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A server's JDBC URL without options, and its login apart, as most applications configure them. */
record Login(String url, String user, String password) {
    static Login of(Database database) {
        String url = database.jdbcUrl();
        return new Login(url.split("\\?")[0], option(url, "user"), option(url, "password"));
    }

    private static String option(String url, String name) {
        Matcher found = Pattern.compile("[?&]" + name + "=([^&]*)").matcher(url);
        return found.find() ? found.group(1) : "";
    }

    HikariDataSource pool() {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(url);
        pool.setUsername(user);
        pool.setPassword(password);
        pool.setMaximumPoolSize(1);
        return pool;
    }
}
