package waybill.internal;

import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** Reads lines with bytes between them, which a Reader would decode too. An instance is for one thread. */
public final class MessageInput {
    private final InputStream stream;
    private byte[] buffer = new byte[1 << 16];
    private int from;
    private int to;

    public MessageInput(InputStream stream) {
        this.stream = stream;
    }

    /** Returns the next whole line, or throws an EOFException. */
    public String line() throws IOException {
        int length = 0;
        while (true) {
            while (from + length < to && buffer[from + length] != '\n') length++;
            if (from + length < to) break;
            fill();
        }
        String line = new String(buffer, from, length, StandardCharsets.UTF_8);
        from += length + 1;
        return line;
    }

    /** Returns exactly so many bytes, or throws an EOFException. */
    public byte[] bytes(int count) throws IOException {
        byte[] bytes = new byte[count];
        int buffered = Math.min(count, to - from);
        System.arraycopy(buffer, from, bytes, 0, buffered);
        from += buffered;
        if (buffered + stream.readNBytes(bytes, buffered, count - buffered) < count) throw new EOFException();
        return bytes;
    }

    private void fill() throws IOException {
        System.arraycopy(buffer, from, buffer, 0, to - from);
        to -= from;
        from = 0;
        if (to == buffer.length) buffer = Arrays.copyOf(buffer, 2 * to);
        int count = stream.read(buffer, to, buffer.length - to);
        if (count < 0) throw new EOFException();
        to += count;
    }
}
