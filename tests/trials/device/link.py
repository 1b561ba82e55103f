"""A device's uplink: a proxy on loopback that is slow, counts bytes, and goes down."""

import contextlib
import socket
import struct
import threading
import time

UP, REFUSING, SILENT = "up", "refusing", "silent"
PACKET = 536


class Link(contextlib.AbstractContextManager):
    """Passes connections to `port` on to `target`. In each direction, all of them share `rate` bytes a second.

    `carried` counts the bytes of both directions, without TCP/IP headers. No connection outlives an outage, as on a
    mobile network, which gives the device a new address.
    """

    def __init__(self, target, rate=None):
        self.target, self.rate = target, rate
        self.state, self.carried = REFUSING, 0
        self._lock, self._sockets, self._listener = threading.Lock(), set(), None
        self._unanswered = []  # A silent link does not even tell the device that a connection has ended.
        self._busy_until = {"out": 0.0, "in": 0.0}
        # Keeps the port while nothing listens on it.
        self._holder = self._bound(0)
        self.port = self._holder.getsockname()[1]
        self.become(UP)

    def __exit__(self, *_):
        self.become(REFUSING)
        self._holder.close()

    def become(self, state):
        with self._lock:
            if state == self.state:
                return
            self.state = state
            if state != SILENT:
                for one in self._sockets:
                    _break_off(one)
                self._sockets.clear()
                while self._unanswered:
                    self._unanswered.pop().close()
            if state == REFUSING:
                self._listener.shutdown(socket.SHUT_RDWR)
                self._listener = None
            elif not self._listener:
                self._listener = self._bound(self.port)
                self._listener.listen(128)
                threading.Thread(target=self._accept, args=(self._listener,), daemon=True).start()

    def idle_seconds(self):
        """How long it has carried nothing. Negative while a packet is under way."""
        return time.monotonic() - max(self._busy_until.values())

    def _bound(self, port):
        one = socket.socket()
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        if self.rate:
            # With loopback's large packets and window, the sender's kernel would see a fast link.
            one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, PACKET)
        one.bind(("127.0.0.1", port))
        return one

    def _accept(self, listener):
        with listener, contextlib.suppress(OSError):
            while True:
                near = listener.accept()[0]
                with self._lock:
                    if self.state == UP:
                        self._sockets.add(near)
                        threading.Thread(target=self._join, args=(near,), daemon=True).start()
                    else:
                        self._give_up(near)

    def _give_up(self, near):
        if self.state == SILENT:
            self._unanswered.append(near)
        else:
            near.close()

    def _join(self, near):
        with socket.create_connection(("127.0.0.1", self.target)) as far:
            with self._lock:
                if near in self._sockets:
                    self._sockets.add(far)
                else:  # The link has gone down meanwhile.
                    _break_off(far)
            back = threading.Thread(target=self._carry, args=(far, near, "in"), daemon=True)
            back.start()
            self._carry(near, far, "out")
            back.join()
            with self._lock:
                self._sockets -= {near, far}
                self._give_up(near)

    def _carry(self, source, sink, direction):
        def is_connected():
            return self.state == UP and source in self._sockets

        try:
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (packet := source.recv(PACKET)) and is_connected():
                time.sleep(self._take_turn(direction, len(packet)))
                if not is_connected():
                    return
                sink.sendall(packet)
            if is_connected():
                sink.shutdown(socket.SHUT_WR)
        except OSError:
            if is_connected():
                _break_off(source)
                _break_off(sink)

    def _take_turn(self, direction, size):
        """Returns the seconds until a packet of that size has passed."""
        with self._lock:
            now = time.monotonic()
            self.carried += size
            self._busy_until[direction] = max(now, self._busy_until[direction]) + (size / self.rate if self.rate else 0)
            return self._busy_until[direction] - now


def _break_off(one):
    """Wakes the threads that use the socket. Its peer gets a reset once it is closed."""
    with contextlib.suppress(OSError):
        one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        one.shutdown(socket.SHUT_RDWR)
