package waybill;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import waybill.internal.Program;

/** Runs the program {@code waybill} once over a test's database. An instance is immutable, so tests can share one. */
public final class TestRelay {
    private static final Map<String, String> STRUCTURED = Map.of("content-type", "application/cloudevents+json");

    private final String store;
    private final String program;
    private final Duration timeout;

    private TestRelay(String store, String program, Duration timeout) {
        this.store = store;
        this.program = program;
        this.timeout = timeout;
    }

    /** Makes a relay for a store URL, or for the path of an SQLite file. */
    public static TestRelay on(String store) {
        return new TestRelay(Objects.requireNonNull(store, "store"), null, Duration.ofSeconds(30));
    }

    /** Makes a relay for an SQLite file. */
    public static TestRelay on(Path file) {
        return on(file.toString());
    }

    /** Returns a copy that runs this program. The default is that of the jar waybill-bin, or else of the PATH. */
    public TestRelay withProgram(Path value) {
        return new TestRelay(store, value.toAbsolutePath().toString(), timeout);
    }

    /** Returns a copy whose program may take this long. The default is 30 seconds. */
    public TestRelay withTimeout(Duration value) {
        if (value.isNegative() || value.isZero()) throw new IllegalArgumentException("the timeout must be positive");
        return new TestRelay(store, program, value);
    }

    /**
     * Delivers the events that are committed and due, and returns them in order. A later call does not repeat them.
     * No configuration is read, so no event goes anywhere else.
     *
     * @throws IllegalStateException if the program is missing, fails, or does not end in time
     */
    public List<ReceivedEvent> deliver() {
        ProcessBuilder command =
                Program.command(program, null, "relay", "--to", "stdout:", "--drain", "--quiet");
        // On the command line, ps would show a password.
        command.environment().put("WAYBILL_STORE", Program.storeUrl(store));
        // Files need no threads to read them while this one waits.
        try (Capture output = new Capture(); Capture log = new Capture()) {
            run(command.redirectOutput(output.path.toFile()).redirectError(log.path.toFile()), log);
            return output.text().lines().map(line -> line.getBytes(StandardCharsets.UTF_8))
                    .flatMap(line -> CloudEvents.parse(STRUCTURED, line, null).stream()).toList();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private void run(ProcessBuilder command, Capture log) throws IOException {
        Process process = Program.start(command);
        try {
            process.getOutputStream().close();
            if (!process.waitFor(timeout.toMillis(), TimeUnit.MILLISECONDS)) {
                // The next test must not meet a relay that still holds the file.
                process.destroyForcibly().waitFor();
                throw failure("did not end within " + timeout.toMillis()
                        + " ms; commit the test's transaction first, since an open one can block it", log);
            }
            if (process.exitValue() != 0) throw failure("failed with status " + process.exitValue(), log);
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("waybill relay was interrupted", interruption);
        } finally {
            process.destroyForcibly();
        }
    }

    private static IllegalStateException failure(String what, Capture log) throws IOException {
        return new IllegalStateException(("waybill relay " + what + "\n" + log.text()).strip());
    }

    /** A temporary file for what the program prints. */
    private static final class Capture implements AutoCloseable {
        final Path path;

        Capture() throws IOException {
            path = Files.createTempFile("waybill-deliver.", "");
        }

        String text() throws IOException {
            return new String(Files.readAllBytes(path), StandardCharsets.UTF_8);
        }

        @Override
        public void close() throws IOException {
            Files.deleteIfExists(path);
        }
    }
}
