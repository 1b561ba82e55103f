package waybill.internal;

import java.lang.reflect.Method;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.security.auth.callback.PasswordCallback;
import javax.sql.DataSource;

/**
 * What a DataSource gives its driver. JDBC has no call for that, so each kind is asked by reflection. An unknown kind
 * is not guessed at, since the relay might then connect without the TLS that the service insists on.
 *
 * @param properties the driver's properties, with {@code user} and {@code password}
 */
record PoolSettings(String url, Map<String, String> properties) {
    private static final String SPRING = "org.springframework.jdbc.datasource.";
    private static final String HIKARI = "com.zaxxer.hikari.HikariDataSource";
    private static final String DRUID = "com.alibaba.druid.pool.DruidDataSource";
    private static final String DRIVER_BASED = SPRING + "AbstractDriverBasedDataSource";
    private static final String POSTGRES = "org.postgresql.ds.common.BaseDataSource";
    /** Each wrapper, with the method that returns what it wraps. */
    private static final Map<String, String> WRAPPERS = Map.of(
            SPRING + "DelegatingDataSource", "getTargetDataSource",
            SPRING + "lookup.AbstractRoutingDataSource", "getResolvedDefaultDataSource",
            "com.baomidou.dynamic.datasource.DynamicRoutingDataSource", "determineDataSource",
            "com.baomidou.dynamic.datasource.ds.ItemDataSource", "getRealDataSource");

    /** Looks through wrappers. Returns the innermost DataSource that can be told, which may be of an unknown kind. */
    static DataSource unwrap(DataSource source) throws ReflectiveOperationException {
        // This wrapper replaces the login, and does not tell by which.
        if (is(source, SPRING + "UserCredentialsDataSourceAdapter")) return source;
        for (Map.Entry<String, String> wrapper : WRAPPERS.entrySet()) {
            if (is(source, wrapper.getKey())) {
                return get(source, wrapper.getValue()) instanceof DataSource inner ? unwrap(inner) : source;
            }
        }
        return Stream.of(HIKARI, DRUID, DRIVER_BASED, POSTGRES).flatMap(kind -> unwrapAs(source, kind).stream())
                .findFirst().orElse(source);
    }

    private static Optional<DataSource> unwrapAs(DataSource source, String kind) {
        if (is(source, kind)) return Optional.of(source);
        try {
            Class<?> type = Class.forName(kind, false, Thread.currentThread().getContextClassLoader());
            return Optional.ofNullable(source.isWrapperFor(type) ? (DataSource) source.unwrap(type) : null);
        } catch (ClassNotFoundException | SQLException | UnsupportedOperationException otherKind) {
            return Optional.empty();
        }
    }

    /** Reads a DataSource that {@link #unwrap} has returned. The URL is null if it can't be known. */
    static PoolSettings of(DataSource source) throws ReflectiveOperationException {
        if (is(source, HIKARI)) return ofHikari(source);
        if (is(source, DRUID)) {
            PoolSettings settings = of(get(source, "getUrl"), get(source, "getConnectProperties"))
                    .withLogin(source, "getUsername");
            if (get(source, "getPasswordCallback") instanceof PasswordCallback asked && asked.getPassword() != null) {
                settings.properties.put("password", new String(asked.getPassword()));
            }
            return settings;
        }
        if (is(source, DRIVER_BASED)) {
            return of(get(source, "getUrl"), get(source, "getConnectionProperties")).withLogin(source, "getUsername");
        }
        return is(source, POSTGRES) ? of(postgresUrl(source), null).withLogin(source, "getUser") : of(null, null);
    }

    /** After setUrl(), pgJDBC's own DataSource lists every option of the driver. This drops those with the default. */
    private static String postgresUrl(DataSource source) throws ReflectiveOperationException {
        Class<?> type = Class.forName("org.postgresql.ds.PGSimpleDataSource", true, source.getClass().getClassLoader());
        DataSource plain = (DataSource) type.getConstructor().newInstance();
        type.getMethod("setUrl", String.class).invoke(plain, "jdbc:postgresql:unused");
        List<String> defaults = List.of(get(plain, "getUrl").toString().split("[?&]"));
        String[] parts = get(source, "getUrl").toString().split("[?&]");
        return Stream.of(parts).skip(1).filter(option -> !defaults.contains(option))
                .collect(Collectors.joining("&", parts[0] + "?", ""));
    }

    private static PoolSettings of(Object url, Object given) {
        Map<String, String> texts = new TreeMap<>();
        if (given instanceof Properties all) {
            // The first call sees the defaults, and the second the values that are not strings.
            all.stringPropertyNames().forEach(name -> texts.put(name, all.getProperty(name)));
            all.forEach((name, value) -> texts.put(name.toString(), value.toString()));
        }
        return new PoolSettings((String) url, texts);
    }

    private static PoolSettings ofHikari(DataSource pool) throws ReflectiveOperationException {
        if (get(pool, "getDataSource") instanceof DataSource inner) {
            return of(unwrap(inner)).withLogin(pool, "getUsername");
        }
        Properties given = (Properties) get(pool, "getDataSourceProperties");
        Object url = get(pool, "getDataSourceClassName") == null ? get(pool, "getJdbcUrl") : given.get("url");
        return of(url, given).withLogin(pool, "getUsername");
    }

    private PoolSettings withLogin(DataSource source, String userGetter) throws ReflectiveOperationException {
        if (get(source, userGetter) instanceof String user && !user.isEmpty()) properties.put("user", user);
        if (get(source, "getPassword") instanceof String word && !word.isEmpty()) properties.put("password", word);
        return this;
    }

    private static boolean is(DataSource source, String kind) {
        return Stream.<Class<?>>iterate(source.getClass(), Objects::nonNull, Class::getSuperclass)
                .anyMatch(type -> type.getName().equals(kind));
    }

    private static Object get(DataSource source, String getter) throws ReflectiveOperationException {
        Method method = source.getClass().getMethod(getter);
        // The application's subclass, which may fetch a new password for each call, need not be public.
        method.trySetAccessible();
        return method.invoke(source);
    }
}
