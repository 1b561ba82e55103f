import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import waybill.Inbox;
import waybill.RefusedRequestException;
import waybill.WebhookReceiver;

/** Stores each signed event once, with only the JDK's server, this package and sqlite-jdbc. */
public class Receiver {
    public static void main(String[] args) throws IOException {
        WebhookReceiver receiver = WebhookReceiver.of(Files.readAllLines(Path.of("webhook.secret")));
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        server.createContext("/", request -> request.sendResponseHeaders(store(receiver, request), -1));
        server.start();
        System.out.println(server.getAddress().getPort());
    }

    static int store(WebhookReceiver receiver, HttpExchange request) throws IOException {
        try (Connection db = DriverManager.getConnection("jdbc:sqlite:billing.db");
                PreparedStatement insert = db.prepareStatement("INSERT INTO received VALUES (?, ?, ?)")) {
            db.setAutoCommit(false);
            for (var event : receiver.receive(request.getRequestHeaders(), request.getRequestBody().readAllBytes())) {
                Object[] row = {event.eventNo(), event.eventType(), event.body()};
                for (int at = 0; at < row.length; at++) insert.setObject(at + 1, row[at]);
                if (Inbox.consumeOnce(db, "billing", event)) insert.executeUpdate();
            }
            db.commit();
            return 204;
        } catch (RefusedRequestException | SQLException error) {
            return error instanceof RefusedRequestException refusal ? refusal.status() : 500;
        }
    }
}
