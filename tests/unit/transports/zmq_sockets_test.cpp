// The sockets below the ZeroMQ transports, where the system or libzmq refuses something.

#include <dlfcn.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <poll.h>
#include <sys/resource.h>
#include <unistd.h>

#include <atomic>
#include <thread>

#include "support/patience.hpp"
#include "support/temp_dir.hpp"
#include "transports/zmq_bare_socket.hpp"
#include "zmq/listener.hpp"
#include "zmq/readiness.hpp"

namespace waybill::test::zmq_sockets {
std::atomic<int> error_of_interfaces{0};
}

/// Takes the place of the C library's function in this program, as a sandbox without netlink does.
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the library's names are reserved.
extern "C" int getifaddrs(ifaddrs** found) noexcept {
  static const auto real = reinterpret_cast<decltype(&getifaddrs)>(::dlsym(RTLD_NEXT, "getifaddrs"));
  if (waybill::test::zmq_sockets::error_of_interfaces == 0) return real(found);
  errno = waybill::test::zmq_sockets::error_of_interfaces;
  return -1;
}

namespace waybill::test::zmq_sockets {

using namespace transports;

/// While it lives, the process can open only so many more files.
class FewDescriptors {
 public:
  explicit FewDescriptors(std::size_t left) {
    REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual_) == 0);
    const rlimit low{200, usual_.rlim_max};
    REQUIRE(::setrlimit(RLIMIT_NOFILE, &low) == 0);
    while (OwnedDescriptor one{::open("/dev/null", O_RDONLY | O_CLOEXEC)}) taken_.push_back(std::move(one));
    taken_.resize(taken_.size() - left);
  }
  ~FewDescriptors() { ::setrlimit(RLIMIT_NOFILE, &usual_); }
  FewDescriptors(const FewDescriptors&) = delete;
  FewDescriptors& operator=(const FewDescriptors&) = delete;

 private:
  rlimit usual_{};
  std::vector<OwnedDescriptor> taken_;
};

/// Returns the errno of the call's std::system_error, or 0.
int error_of(const std::function<void()>& call) try {
  call();
  return 0;
} catch (const std::system_error& error) {
  return error.code().value();
}

bool is_readable(int descriptor, int milliseconds) {
  pollfd item{descriptor, POLLIN, 0};
  return ::poll(&item, 1, milliseconds) == 1;
}

TEST_CASE("an endpoint at which nobody can listen is refused with the system's reason") {
  const auto error_at = [](const std::string& endpoint) { return error_of([&] { (void)listen_at(endpoint); }); };
  const TempDir dir;
  CHECK(error_at("ipc:///" + std::string(107, 'x')) == ENAMETOOLONG);
  CHECK(error_at("ipc://" + (dir.path() / "no/folder").string()) == ENOENT);
  CHECK(error_at("tcp://127.0.0.1:port") == EINVAL);
  CHECK(with_bound_port("tcp://127.0.0.1:7", -1) == "tcp://127.0.0.1:7");
}

TEST_CASE("a part of a transport that gets no descriptor says so") {
  BareSocket router(zmq::socket_type::router);
  Entrance entrance{listen_at(random_abstract_endpoint()), 1000, false, [](const char*) {}};
  // The first exception of a type makes a sanitizer open a pipe.
  REQUIRE(error_of([] { throw std::system_error(EMFILE, std::generic_category()); }) == EMFILE);
  std::vector<int> errors;
  {
    const FewDescriptors none(0);
    errors = {error_of([] { const Bell bell; }), error_of([] { (void)Readiness{}.descriptor(); }),
              error_of([] { (void)listen_at("tcp://127.0.0.1:0"); })};
  }
  {
    const FewDescriptors enough_but_for_epoll(3);
    errors.push_back(error_of([&] { const transports::Gate gate(router.socket, std::move(entrance)); }));
  }
  CHECK(errors == std::vector(4, EMFILE));
}

TEST_CASE("a client that has to wait for descriptors takes none of them") {
  const TempDir dir;
  std::atomic<bool> is_refused{false};
  ZmqPubOptions options;
  options.log = [&](LogLevel, std::string_view) { is_refused = true; };
  Premises premises("zmq+pub", options);
  Listener listener(premises, zmq::socket_type::xpub, "ipc://" + (dir.path() / "pub").string(), {}, 100'000);
  {
    const FewDescriptors few(20);
    const OwnedDescriptor client = connect_to(listener.endpoint());
    REQUIRE(eventually([&] { return is_refused.load(); }));
    std::this_thread::sleep_for(std::chrono::milliseconds{50});
    listener.connections().look([](int) {});
    CHECK(listener.connections().open().empty());
  }
}

TEST_CASE("under encryption no large frame passes for a heartbeat") {
  std::atomic<bool> is_cut_off{false};
  const std::string endpoint = random_abstract_endpoint();
  std::optional<transports::Gate> gate;
  BareSocket own(zmq::socket_type::pull);
  gate.emplace(own.socket, Entrance{listen_at(endpoint), 100U << 20U, true, [&](const char*) { is_cut_off = true; }});
  BareSocket peer(zmq::socket_type::push);
  peer.socket.connect(endpoint);
  for (int count = 0; count < 10; ++count) peer.say({std::string(1U << 20U, 'x')});
  CHECK(eventually([&] { return is_cut_off.load(); }));
}

TEST_CASE("a subscriber's descriptor stays the same") {
  Readiness readiness;
  const int first = readiness.descriptor();
  CHECK(readiness.descriptor() == first);
}

TEST_CASE("a sandbox that hides the network interfaces is named where libzmq would abort") {
  ZmqPubOptions options;
  options.insecure = true;
  error_of_interfaces = GENERATE(EAFNOSUPPORT, EPERM, EACCES);
  CHECK_THROWS_WITH(tried_endpoint("tcp://127.0.0.1:5556", options), Catch::Contains("AF_NETLINK"));
  CHECK_NOTHROW(tried_endpoint("tcp://*:5556", options));
  Premises premises("zmq+pub", options);
  CHECK(Listener(premises, zmq::socket_type::xpub, "inproc://here", {}, 1000).endpoint() == "inproc://here");
  error_of_interfaces = 0;
}

TEST_CASE("sending tells a full queue from a peer that is gone, and throws any other error") {
  const auto send_on = [](zmq::socket_type type) {
    BareSocket bare(type);
    if (type == zmq::socket_type::router) bare.socket.set(zmq::sockopt::router_mandatory, true);
    Frames frames(2);
    return transports::send(bare.socket, frames);
  };
  CHECK(send_on(zmq::socket_type::dealer) == Sent::not_now);
  CHECK(send_on(zmq::socket_type::router) == Sent::gone);
  CHECK_THROWS_AS(send_on(zmq::socket_type::sub), zmq::error_t);
}

TEST_CASE("waiting and watching fail for a socket whose context has ended") {
  BareSocket ended(zmq::socket_type::dealer);
  ended.context.shutdown();
  std::vector<zmq::pollitem_t> items{{ended.socket.handle(), 0, ZMQ_POLLIN, 0}};
  CHECK_THROWS_AS(wait_for(items, patience()), zmq::error_t);
  zmq::context_t other;
  Refusals refusals("", {});
  CHECK_THROWS_AS(ConnectionWatch(other, ended.socket, refusals), zmq::error_t);
}

TEST_CASE("only frames that their number does not bound count as unsent bytes, until they have left") {
  const UnsentBytes unsent(100, 10);
  Frames frames;
  while (frames.size() < 20) frames.push_back(unsent.frame(std::string(10, 'x')));
  CHECK_FALSE(unsent.is_full());
  frames.push_back(unsent.frame(std::string(100, 'x')));
  CHECK(unsent.is_full());
  frames.clear();
  CHECK_FALSE(unsent.is_full());
}

TEST_CASE("the doorkeeper passes over a short request, and takes no key that merely begins like a known one") {
  const TempDir dir;
  write_file(dir.path() / "clients", std::string(40, '0'));  // It stands for 32 bytes of zero.
  BareSocket client(zmq::socket_type::dealer);
  Refusals refusals("", {});
  Doorkeeper doorkeeper(client.context, (dir.path() / "clients").string(), refusals);
  client.socket.connect("inproc://zeromq.zap.01");
  client.say({"", "1.0", "short", "waybill", "", ""});
  for (const std::size_t size : {32U, 33U, 36U})
    client.say({"", "1.0", "whole", "waybill", "", "", "CURVE", std::string(size, '\0')});
  WireTexts answers;
  REQUIRE(eventually([&] {
    doorkeeper.answer();
    if (const WireTexts texts = client.next(); !texts.empty()) answers.push_back(texts.at(2) + ' ' + texts.at(3));
    return answers.size() == 3;
  }));
  CHECK(answers == WireTexts{"whole 200", "whole 400", "whole 400"});
}

/// An outbound gate, and the peer behind it.
struct Outbound {
  explicit Outbound(std::size_t most_frames) {
    const std::string endpoint = "ipc://" + (dir.path() / "peer").string();
    peer.socket.bind(endpoint);
    gate.emplace(own.socket, endpoint, most_frames);
  }
  void take(int messages) {
    for (Frames frames; messages > 0; --messages) {
      // A look at an empty socket would reset the gate's count.
      REQUIRE(eventually([&] { return (own.socket.get(zmq::sockopt::events) & ZMQ_POLLIN) != 0; }));
      REQUIRE(gate->receive(own.socket, frames));
    }
  }

  TempDir dir;
  BareSocket peer{zmq::socket_type::push};
  std::optional<transports::Gate> gate;
  BareSocket own{zmq::socket_type::pull};
};

TEST_CASE("a gate shuts at its limit of frames, and opens again when half of them are taken") {
  Outbound link(31);  // The handshake is one frame.
  link.peer.say({"a", "b", "c"});
  link.take(1);
  CHECK_FALSE(is_readable(link.gate->item().fd, 0));
  for (int count = 0; count < 10; ++count) link.peer.say({"a", "b", "c"});
  REQUIRE(is_readable(link.gate->item().fd, patience_in_ms()));
  link.take(5);
  CHECK(is_readable(link.gate->item().fd, 0));
  link.take(1);
  CHECK_FALSE(is_readable(link.gate->item().fd, 0));
}

TEST_CASE("no other process gets to a subscriber's peer through its gate") {
  Outbound link(100);
  const std::string name = last_endpoint(link.own.socket).substr(std::string_view("ipc://@").size());
  const std::string script =
      "import socket; s = socket.socket(socket.AF_UNIX); s.connect('\\0" + name + "'); print(len(s.recv(1)))";
  ProcessOptions options;
  options.program = "/usr/bin/python3";
  options.arguments = {"-c", script};
  CHECK(run_process(options, "", link.dir.path()).out == "0\n");
}

}  // namespace waybill::test::zmq_sockets
