#pragma once
#include <stddef.h>

/// Calls `function(argument)` on this thread, with the `size` bytes at `base` as its stack. Only for Linux.
///
/// `base` and `size` must be multiples of 16.
void raft_call_on_stack(void *_Nonnull argument, void (*_Nonnull function)(void *_Nonnull), void *_Nonnull base,
                        size_t size);
