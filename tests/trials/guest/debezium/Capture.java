import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.util.Properties;

/** Runs Debezium's engine with the settings NAME=VALUE, prints each change's key, and ends when the engine does. */
public final class Capture {
  public static void main(String[] arguments) {
    Properties settings = new Properties();
    for (String argument : arguments) {
      String[] parts = argument.split("=", 2);
      settings.setProperty(parts[0], parts[1]);
    }
    DebeziumEngine.create(Json.class)
        .using(settings)
        .notifying(change -> System.out.println(change.key()))
        .using((boolean isSuccess, String message, Throwable error) -> {
          while (error != null && error.getCause() != null && error.getCause().getMessage() != null) {
            error = error.getCause();
          }
          System.err.println("Debezium has ended: " + String.valueOf(error).replace('\n', ' '));
          Runtime.getRuntime().halt(1);
        })
        .build()
        .run();
  }
}
