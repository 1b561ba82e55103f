package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.SpringBootVersion;
import org.springframework.context.ConfigurableApplicationContext;
import shop.Shop;

@Timeout(300)
class ExampleTest {
    private static final String ORDER = "{\"orderNo\":\"ORDER202605130001\",\"userId\":10001,\"orderAmount\":199.00}";

    private static HttpResponse<String> post(String url, String body) throws Exception {
        HttpRequest request = HttpRequest.newBuilder(URI.create(url)).header("Content-Type", "application/json")
                .version(HttpClient.Version.HTTP_1_1).POST(HttpRequest.BodyPublishers.ofString(body)).build();
        return HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.ofString());
    }

    @Test
    void anOrderIsBilledOnceForThreeDeliveries(@TempDir Path folder) throws Exception {
        assertEquals(System.getProperty("waybill.boot"), SpringBootVersion.getVersion().substring(0, 1));
        Path secret = Files.writeString(Files.createTempFile(folder, "secret", ""), "whsec_" + "abcd".repeat(8));
        try (Database database = Database.lastMysql()) {
            database.waybill("init?time_zone=Asia/Shanghai");
            try (ConfigurableApplicationContext context = Boot.start(Shop.class, database.jdbcUrl(),
                    List.of(Boot.With.SHOP, Boot.With.MYBATIS), "server.address=127.0.0.1", "server.port=0",
                    "shop.secret-file=" + secret)) {
                String shop = "http://127.0.0.1:" + context.getEnvironment().getProperty("local.server.port");
                Instant before = Instant.now().minusSeconds(1);
                String id = post(shop + "/orders", ORDER).body();
                checkEvent(database, id, before, Instant.now().plusSeconds(1));
                assertEquals(500, post(shop + "/orders", ORDER).statusCode());
                assertEquals(List.of("OUTBOX_ORDER_CREATED_" + id), database.numbers());
                assertEquals(401, post(shop + "/billing", "{}").statusCode());
                for (String mode : List.of("binary", "structured", "batch")) {
                    // A relay that dies before it has recorded the delivery leaves this status.
                    database.sql("UPDATE biz_outbox_event SET publish_status = 0");
                    database.waybill("relay", "--lease", "200s", "--drain", "--to",
                            shop + "/billing?timeout=120s&mode=" + mode + "&sign_secret_file=" + secret);
                    assertEquals("2", database.sql("SELECT publish_status FROM biz_outbox_event"));
                    assertEquals(id + " 199.00",
                            database.sql("SELECT group_concat(order_id, ' ', amount) FROM biz_bill"));
                }
            }
        }
    }

    private static void checkEvent(Database database, String id, Instant before, Instant after) throws Exception {
        // The event's Snowflake id was made after the order's, and its times are Shanghai's as the order's are.
        assertEquals("order-service order.event order.created 1 1 1", database.sql("""
                SELECT concat_ws(' ', event_source, topic, routing_key, e.id > o.id,
                    abs(timestampdiff(MINUTE, o.create_time, e.create_time)) < 10,
                    json_unquote(json_extract(event_payload, '$.createTime')) = CAST(o.create_time AS BINARY))
                FROM biz_outbox_event e JOIN biz_order o ON o.id = CAST(e.aggregate_id AS UNSIGNED)"""));
        String shown = database.waybill("show", "--json", "OUTBOX_ORDER_CREATED_" + id);
        Instant created = Instant.parse(Database.members("create_time", shown).get(0));
        assertTrue(created.isAfter(before) && created.isBefore(after), shown);
    }
}
