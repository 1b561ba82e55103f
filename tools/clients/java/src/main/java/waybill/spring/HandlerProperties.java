package waybill.spring;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.StringUtils;
import waybill.Handlers;
import waybill.HandlersBuilder;

/** The properties {@code waybill.handlers.*}. One that is not set is null, and the builder keeps its default. */
@ConfigurationProperties("waybill.handlers")
record HandlerProperties(@DefaultValue("true") boolean enabled, String store, String user, String password,
        Map<String, String> storeOptions, String match, boolean createTables, Integer concurrency, Duration timeout,
        Duration stopTimeout, List<String> arguments, String program, String unpackFolder,
        @DefaultValue("true") boolean autoStartup) {

    HandlersBuilder builder(ObjectProvider<DataSource> dataSources) {
        HandlersBuilder builder = StringUtils.hasText(store) ? Handlers.on(store) : Handlers.on(primary(dataSources));
        if (storeOptions != null) builder.storeOptions(storeOptions);
        if (concurrency != null) builder.concurrency(concurrency);
        if (timeout != null) builder.timeout(timeout);
        if (stopTimeout != null) builder.stopTimeout(stopTimeout);
        if (arguments != null) builder.arguments(arguments);
        if (StringUtils.hasText(program)) builder.program(Path.of(program));
        if (StringUtils.hasText(unpackFolder)) builder.unpackFolder(Path.of(unpackFolder));
        return builder.user(user).password(password).match(match).createTables(createTables);
    }

    private static DataSource primary(ObjectProvider<DataSource> dataSources) {
        return dataSources.getIfUnique(() -> {
            throw new IllegalStateException(
                    "@WaybillHandler needs one primary DataSource, or a database's URL in waybill.handlers.store");
        });
    }

    /** Hides the password. */
    @Override
    public String toString() {
        return "waybill.handlers";
    }
}
