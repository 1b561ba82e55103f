package waybill.internal;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.zip.CRC32;
import java.util.zip.CheckedInputStream;

/**
 * Unpacks the program of the jar waybill-bin, whose layout docs/contributing/release.md describes. All processes of
 * one user share one copy of a release, so a service that is killed leaves nothing new behind.
 */
public final class BundledProgram {
    private static final Set<PosixFilePermission> PRIVATE = PosixFilePermissions.fromString("rwx------");
    private static final String ADVICE = "; name another folder in waybill.handlers.unpack-folder or java.io.tmpdir";
    /** A JVM may lock a file only once. A literal is the same object for all of its class loaders. */
    private static final Object IN_THIS_JVM = "waybill-bin is being unpacked";

    private BundledProgram() {
    }

    /** Returns a name such as {@code linux-amd64}. */
    public static String platform() {
        return System.getProperty("os.name").toLowerCase(Locale.ROOT).replace(" ", "") + "-"
                + System.getProperty("os.arch").replace("x86_64", "amd64").replace("aarch64", "arm64");
    }

    /** Returns the program's path below {@code parent}, or nothing if the loader has no program for this platform. */
    public static Optional<Path> unpack(ClassLoader loader, Path parent) {
        String root = "waybill-bin/" + platform() + "/";
        try (InputStream resource = loader.getResourceAsStream(root + "index")) {
            if (resource == null) return Optional.empty();
            List<String> index = new String(resource.readAllBytes(), StandardCharsets.UTF_8).lines().toList();
            Path copy = Files.createDirectories(privateFolder(parent.toAbsolutePath()).resolve(index.get(0)));
            synchronized (IN_THIS_JVM) {
                complete(copy, index.subList(1, index.size()), name -> loader.getResourceAsStream(root + name));
            }
            Path program = copy.resolve("bin/waybill");
            if (!Files.isExecutable(program)) {
                throw new IllegalStateException(
                        "cannot run a program in " + parent + ", which may be mounted with noexec" + ADVICE);
            }
            return Optional.of(program);
        } catch (IOException error) {
            throw new IllegalStateException("cannot unpack waybill-bin into " + parent + ": " + error + ADVICE, error);
        }
    }

    /** Another user could replace the program in a folder that they have made, or may write to. */
    private static Path privateFolder(Path parent) throws IOException {
        // In a container, the user often has a number and no name.
        String user = Files.readAllLines(Path.of("/proc/self/status"), StandardCharsets.ISO_8859_1).stream()
                .filter(line -> line.startsWith("Uid:")).findFirst().orElseThrow().split("\\s+")[2];
        Path folder = parent.resolve("waybill-bin-" + user);
        if (!Files.isDirectory(parent)) Files.createDirectories(parent);
        Files.createDirectories(folder, PosixFilePermissions.asFileAttribute(PRIVATE));
        if (!Files.getAttribute(folder, "unix:uid", LinkOption.NOFOLLOW_LINKS).equals(Integer.parseUnsignedInt(user))
                || !Files.getPosixFilePermissions(folder, LinkOption.NOFOLLOW_LINKS).equals(PRIVATE)) {
            throw new IllegalStateException(folder + " is not private to this user" + ADVICE);
        }
        return folder;
    }

    /** Checks every file each time, because a kill, a power cut or a cleaner of /tmp may have left only some. */
    private static void complete(Path copy, List<String> entries, Function<String, InputStream> jar)
            throws IOException {
        try (FileChannel lock =
                FileChannel.open(copy.resolve("lock"), StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
            lock.lock();
            Path partial = copy.resolve("partial");
            for (String entry : entries) {
                String[] fields = entry.split(" ", 3);
                Path file = copy.resolve(fields[2]);
                if (Files.exists(file) && checksum(file) == Long.parseLong(fields[0], 16)) continue;
                try (InputStream content = jar.apply(fields[2])) {
                    if (content == null) throw new IllegalStateException("the jar waybill-bin lacks " + fields[2]);
                    Files.copy(content, partial, StandardCopyOption.REPLACE_EXISTING);
                }
                if ("x".equals(fields[1])) Files.setPosixFilePermissions(partial, PRIVATE);
                Files.createDirectories(file.getParent());
                Files.move(partial, file, StandardCopyOption.ATOMIC_MOVE);
            }
        }
    }

    private static long checksum(Path file) throws IOException {
        try (CheckedInputStream content = new CheckedInputStream(Files.newInputStream(file), new CRC32())) {
            content.transferTo(OutputStream.nullOutputStream());
            return content.getChecksum().getValue();
        }
    }
}
