package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** The example's fat jar, with the jar waybill-bin nested in it. */
@Timeout(300)
class MessagesTest {
    private static final Path PROJECT =
            Path.of(System.getProperty("waybill.work"), "source/tools/clients/java/messages");

    private static Process start(Database database, Path folder, String... orders) throws IOException {
        String options = Files.readAllLines(PROJECT.resolve("src/main/resources/application.properties"))
                .get(0).split("\\?")[1];
        Login login = Login.of(database);
        ProcessBuilder command = new ProcessBuilder(System.getProperty("java.home") + "/bin/java",
                "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir=" + folder, "-Duser.timezone=Asia/Shanghai",
                "-jar", PROJECT + "/target/messages.jar", "--spring.datasource.url=" + login.url() + "?" + options,
                "--spring.datasource.username=" + login.user(), "--spring.datasource.password=" + login.password(),
                // The server is shared, so only this service's NOW() can be Shanghai's.
                "--spring.datasource.hikari.connection-init-sql=SET time_zone = '+08:00'",
                "--mybatis-plus.global-config.sequence.worker-id=1",
                "--mybatis-plus.global-config.sequence.datacenter-id=1");
        command.command().addAll(List.of(orders));
        command.environment().put("PATH", Database.program().getParent() + ":" + System.getenv("PATH"));
        return command.redirectErrorStream(true).redirectOutput(folder.resolve("log").toFile()).start();
    }

    @Test
    void aHandlerOfTenLinesInvoicesEachOrderOnce(@TempDir Path folder) throws Exception {
        String source = Files.readString(PROJECT.resolve("src/main/java/messages/Invoicing.java"));
        assertTrue(source.substring(source.indexOf("@Component")).lines().count() <= 10);
        try (Database database = Database.lastMysql(false)) {
            Process service = start(database, folder, "A", "B");
            try {
                while (!Files.readString(folder.resolve("log")).contains("Started Messages")) {
                    assertFalse(service.waitFor(100, TimeUnit.MILLISECONDS), Files.readString(folder.resolve("log")));
                }
                String succeeded = "SELECT count(*) FROM biz_message_event WHERE event_status = 2";
                database.await("2", succeeded);
                // To the handler, this looks like a relay that died before it had recorded the successes.
                database.sql("UPDATE biz_message_event SET event_status = 0");
                database.await("2", succeeded);
                assertEquals("A 199.00,B 199.00",
                        database.sql("SELECT group_concat(order_id, ' ', amount ORDER BY order_id) FROM biz_invoice"));
                try (Stream<Path> files = Files.walk(folder)) {
                    assertEquals(1, files.filter(file -> file.endsWith("bin/waybill")).count());
                }
                ProcessHandle relay = service.children().findFirst().orElseThrow();
                service.destroy();
                service.waitFor();
                assertFalse(relay.isAlive());
            } finally {
                service.destroyForcibly().waitFor();
            }
        }
    }
}
