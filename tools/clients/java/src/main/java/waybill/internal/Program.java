package waybill.internal;

import java.io.File;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;

/** Finds and starts the program {@code waybill}, for handlers and for tests. */
public final class Program {
    private static final Pattern IN_MEMORY = Pattern.compile(":memory:|^memory:|mode=memory");

    private Program() {
    }

    /**
     * Returns a command that none of the service's variables can configure.
     *
     * @param chosen the user's program, or null for that of the jar waybill-bin, or else that on the PATH
     * @param unpackFolder where the jar's program goes, or null for the temporary folder
     */
    public static ProcessBuilder command(String chosen, Path unpackFolder, String... arguments) {
        Path folder = unpackFolder == null ? Path.of(System.getProperty("java.io.tmpdir")) : unpackFolder;
        String program = chosen != null ? chosen
                : BundledProgram.unpack(Program.class.getClassLoader(), folder).map(Path::toString).orElse("waybill");
        ProcessBuilder command = new ProcessBuilder(program);
        command.command().addAll(List.of(arguments));
        command.environment().keySet()
                .removeIf(name -> name.startsWith("WAYBILL_") && !"WAYBILL_MYSQL_PASSWORD".equals(name));
        return command;
    }

    /** Starts the command, or throws an IllegalStateException that says what to install. */
    public static Process start(ProcessBuilder command) {
        try {
            return command.start();
        } catch (IOException error) {
            throw new IllegalStateException("cannot start '" + command.command().get(0) + "' on "
                    + BundledProgram.platform() + "; add the dependency waybill:waybill-bin, which has programs for"
                    + " Linux on amd64 and arm64, or put waybill on the PATH, as docs/start/install.md describes",
                    error);
        }
    }

    /** Returns a URL as it is, and the URL for the path of an SQLite file. */
    public static String storeUrl(String store) {
        if (IN_MEMORY.matcher(store).find()) {
            throw new IllegalStateException(
                    "the program cannot open a database in this process's memory; give the test a file");
        }
        // What may be a connection string stays as it is, since the program hides passwords in a URL but not in a path.
        if ((store.contains(":") || store.contains("=")) && !new File(store).isFile()) return store;
        return "sqlite:" + store.replace("%", "%25").replace("?", "%3F").replace("#", "%23");
    }
}
