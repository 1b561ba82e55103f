package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import waybill.internal.BundledProgram;

@Timeout(300)
class BundleTest {
    @TempDir Path folder;

    private Path unpack() throws IOException {
        try (Stream<Path> files = Files.list(Path.of(System.getProperty("waybill.work"), "release"))) {
            Path jar = files.filter(one -> one.toString().matches(".*/waybill-bin-[^/]*jar")).findFirst().orElseThrow();
            return BundledProgram.unpack(new URLClassLoader(new URL[] {jar.toUri().toURL()}, null), folder)
                    .orElseThrow();
        }
    }

    @Test
    void startsAtTheSameTimeShareOneCopy() throws Exception {
        ExecutorService threads = Executors.newCachedThreadPool();
        List<Future<Path>> copies = threads.invokeAll(Collections.<Callable<Path>>nCopies(8, this::unpack));
        threads.shutdown();
        Object file = Files.getAttribute(copies.get(0).get(), "unix:ino");
        for (Future<Path> copy : copies) assertEquals(unpack(), copy.get());
        assertEquals(file, Files.getAttribute(unpack(), "unix:ino"));
    }

    @Test
    void aDamagedCopyIsRepairedInPlace() throws Exception {
        Path program = unpack();
        String whole = Files.readString(program);
        Path zone = program.resolveSibling("../lib/waybill/zoneinfo/Etc/GMT+8");
        Files.delete(zone);
        Files.write(program, new byte[whole.length()]);
        Path partial = Files.writeString(program.resolveSibling("../partial"), "left by a kill");
        assertEquals(program, unpack());
        assertEquals(whole, Files.readString(program));
        assertTrue(Files.exists(zone) && Files.notExists(partial));
    }

    @Test
    void aFolderThatOthersMayChangeIsRefused() throws Exception {
        Path own = unpack().getParent().getParent().getParent();
        Path moved = Files.move(own, folder.resolve("moved"));
        Files.createSymbolicLink(own, moved);
        assertThrows(IllegalStateException.class, this::unpack);
        Files.delete(own);
        Files.setPosixFilePermissions(Files.move(moved, own), PosixFilePermissions.fromString("rwxrwxrwx"));
        assertTrue(assertThrows(IllegalStateException.class, this::unpack).getMessage().contains("is not private"));
    }
}
