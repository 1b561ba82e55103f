#pragma once
// A ZeroMQ socket without any of the library's manners, with which a test plays the other side.

#include <string>
#include <vector>
#include <zmq_addon.hpp>

#include "support/catch.hpp"
#include "support/process.hpp"

namespace waybill::test {

using WireTexts = std::vector<std::string>;

class BareSocket {
 public:
  explicit BareSocket(zmq::socket_type type) : socket(context, type) {
    socket.set(zmq::sockopt::linger, 0);
    socket.set(zmq::sockopt::rcvtimeo, 20);
  }
  void say(const WireTexts& texts) {
    zmq::multipart_t frames;
    for (const std::string& text : texts) frames.addstr(text);
    REQUIRE(frames.send(socket));
  }
  /// Empty: nothing came.
  WireTexts next() {
    WireTexts texts;
    for (const zmq::message_t& frame : zmq::multipart_t(socket)) texts.push_back(frame.to_string());
    return texts;
  }
  /// Waits for the next message.
  WireTexts hear() {
    WireTexts texts;
    REQUIRE(eventually([&] { return !(texts = next()).empty(); }));
    return texts;
  }

  zmq::context_t context;
  zmq::socket_t socket;
};

}  // namespace waybill::test
