// A library for LD_PRELOAD that prints the bytes that a program has asked of malloc. glibc's libmemusage cannot do
// this for Swift, which calls malloc_usable_size.
#include <stdio.h>

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);

static _Atomic size_t total;

void *malloc(size_t size) { return total += size, __libc_malloc(size); }
void *calloc(size_t count, size_t size) { return total += count * size, __libc_calloc(count, size); }
void *realloc(void *old, size_t size) { return total += size, __libc_realloc(old, size); }

__attribute__((destructor)) static void report(void) { fprintf(stderr, "allocated bytes: %zu\n", total); }
