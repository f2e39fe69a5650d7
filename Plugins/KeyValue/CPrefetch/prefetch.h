/// Starts to load the memory at `address` into the processor's cache, and does not wait. Any address is safe.
static inline void raft_prefetch(const void *address) { __builtin_prefetch(address); }
