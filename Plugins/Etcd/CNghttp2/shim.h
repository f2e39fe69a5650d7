#include <nghttp2/nghttp2.h>

// Since 1.67 the library limits the frames that it ignores, such as the data of rejected calls. The symbol is
// weak, because a program may run with another release than it was built with.
void nghttp2_option_set_glitch_rate_limit(nghttp2_option *, uint64_t, uint64_t) __attribute__((weak));

static inline void raft_nghttp2_limit_ignored_frames(nghttp2_option *option, uint64_t per_second) {
    if (nghttp2_option_set_glitch_rate_limit) nghttp2_option_set_glitch_rate_limit(option, per_second, per_second);
}
