// Tells the thread sanitizer about `Synchronization.Mutex`, in builds with it alone. It sees a lock that is free being
// taken and let go, for that is compiled into the caller; where threads wait for one another, the work is done in a
// library that it does not see, and every access under the lock looks like a race.
#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>

// `_MutexHandle._lockSlow(_:)` and `_MutexHandle._unlockSlow()`: these definitions stand before the library's.
#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"
#define METHOD __attribute__((swiftcall))
#define SELF __attribute__((swift_context)) void *mutex

void __tsan_acquire(void *address);
void __tsan_release(void *address);

METHOD void raft_lock_mutex(uint32_t thread, SELF) __asm__(LOCK);
METHOD void raft_unlock_mutex(SELF) __asm__(UNLOCK);

METHOD void raft_lock_mutex(uint32_t thread, SELF) {
    METHOD void (*lock)(uint32_t, SELF) = (METHOD void (*)(uint32_t, SELF))dlsym(RTLD_NEXT, LOCK);
    lock(thread, mutex);
    __tsan_acquire(mutex);
}

METHOD void raft_unlock_mutex(SELF) {
    METHOD void (*unlock)(SELF) = (METHOD void (*)(SELF))dlsym(RTLD_NEXT, UNLOCK);
    __tsan_release(mutex);
    unlock(mutex);
}

// If a continuation is resumed before its task is suspended, an atomic in Swift's runtime orders the two, unseen as
// well. This hides only accesses of that function itself, which are to the continuation.
const char *__tsan_default_suppressions(void) { return "race_top:withUnsafeThrowingContinuation\n"; }
#endif
#endif
