// With WAYBILL_ZMQ_ON_DEMAND, these stand in for libzmq's functions and load it at the first call, since Debian's adds
// a dozen libraries and over a megabyte to each process. Calling one that is not here links libzmq as usual.

#include <zmq.h>

#include <cerrno>

#include "core/internal/shared_library.hpp"

namespace {

const waybill::detail::SharedLibrary& loaded_libzmq() {
  static const auto& library = *new waybill::detail::SharedLibrary("libzmq.so.5", "libzmq5");
  return library;
}

template <auto kFunction, class... Arguments>
auto call_loaded_libzmq(const char* name, Arguments... arguments) {
  static const auto function = loaded_libzmq().function<decltype(kFunction)>(name);
  return function(arguments...);
}

}  // namespace

int zmq_errno() { return errno; }
int zmq_bind(void* s, const char* addr) { return call_loaded_libzmq<zmq_bind>(__func__, s, addr); }
int zmq_close(void* s) { return call_loaded_libzmq<zmq_close>(__func__, s); }
int zmq_connect(void* s, const char* addr) { return call_loaded_libzmq<zmq_connect>(__func__, s, addr); }
void* zmq_ctx_new() { return call_loaded_libzmq<zmq_ctx_new>(__func__); }
int zmq_ctx_set(void* context, int option, int optval) {
  return call_loaded_libzmq<zmq_ctx_set>(__func__, context, option, optval);
}
int zmq_ctx_term(void* context) { return call_loaded_libzmq<zmq_ctx_term>(__func__, context); }
int zmq_curve_keypair(char* z85_public_key, char* z85_secret_key) {
  return call_loaded_libzmq<zmq_curve_keypair>(__func__, z85_public_key, z85_secret_key);
}
int zmq_curve_public(char* z85_public_key, const char* z85_secret_key) {
  return call_loaded_libzmq<zmq_curve_public>(__func__, z85_public_key, z85_secret_key);
}
int zmq_disconnect(void* s, const char* addr) { return call_loaded_libzmq<zmq_disconnect>(__func__, s, addr); }
int zmq_getsockopt(void* s, int option, void* optval, size_t* optvallen) {
  return call_loaded_libzmq<zmq_getsockopt>(__func__, s, option, optval, optvallen);
}
int zmq_msg_close(zmq_msg_t* msg) { return call_loaded_libzmq<zmq_msg_close>(__func__, msg); }
void* zmq_msg_data(zmq_msg_t* msg) { return call_loaded_libzmq<zmq_msg_data>(__func__, msg); }
int zmq_msg_get(const zmq_msg_t* msg, int property) { return call_loaded_libzmq<zmq_msg_get>(__func__, msg, property); }
int zmq_msg_init(zmq_msg_t* msg) { return call_loaded_libzmq<zmq_msg_init>(__func__, msg); }
int zmq_msg_init_data(zmq_msg_t* msg, void* data, size_t size, zmq_free_fn* ffn, void* hint) {
  return call_loaded_libzmq<zmq_msg_init_data>(__func__, msg, data, size, ffn, hint);
}
int zmq_msg_init_size(zmq_msg_t* msg, size_t size) {
  return call_loaded_libzmq<zmq_msg_init_size>(__func__, msg, size);
}
int zmq_msg_more(const zmq_msg_t* msg) { return call_loaded_libzmq<zmq_msg_more>(__func__, msg); }
int zmq_msg_recv(zmq_msg_t* msg, void* s, int flags) {
  return call_loaded_libzmq<zmq_msg_recv>(__func__, msg, s, flags);
}
int zmq_msg_send(zmq_msg_t* msg, void* s, int flags) {
  return call_loaded_libzmq<zmq_msg_send>(__func__, msg, s, flags);
}
size_t zmq_msg_size(const zmq_msg_t* msg) { return call_loaded_libzmq<zmq_msg_size>(__func__, msg); }
int zmq_poll(zmq_pollitem_t* items, int nitems, long timeout) {
  return call_loaded_libzmq<zmq_poll>(__func__, items, nitems, timeout);
}
int zmq_setsockopt(void* s, int option, const void* optval, size_t optvallen) {
  return call_loaded_libzmq<zmq_setsockopt>(__func__, s, option, optval, optvallen);
}
void* zmq_socket(void* context, int type) { return call_loaded_libzmq<zmq_socket>(__func__, context, type); }
int zmq_socket_monitor(void* s, const char* addr, int events) {
  return call_loaded_libzmq<zmq_socket_monitor>(__func__, s, addr, events);
}
const char* zmq_strerror(int errnum) { return call_loaded_libzmq<zmq_strerror>(__func__, errnum); }
uint8_t* zmq_z85_decode(uint8_t* dest, const char* string) {
  return call_loaded_libzmq<zmq_z85_decode>(__func__, dest, string);
}
char* zmq_z85_encode(char* dest, const uint8_t* data, size_t size) {
  return call_loaded_libzmq<zmq_z85_encode>(__func__, dest, data, size);
}
