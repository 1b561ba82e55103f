#pragma once
// Thread-local objects that are safe to ask for while the process exits.

namespace waybill::detail {

/// Returns the calling thread's own object of this type, or nullptr once that is destroyed. The main thread's is
/// destroyed before the host program's static objects, whose destructors may still call Waybill.
template <class Object>
[[nodiscard]] Object* per_thread() {
  thread_local bool is_destroyed = false;
  struct Holder {
    ~Holder() { is_destroyed = true; }
    Object object;
  };
  if (is_destroyed) return nullptr;
#ifdef __clang__
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wexit-time-destructors"
#endif
  thread_local Holder holder;
#ifdef __clang__
#pragma clang diagnostic pop
#endif
  return &holder.object;
}

}  // namespace waybill::detail
