// Lets a daemon run under valgrind 3.19, which writes to the mask of sigsuspend. That of Dispatch is read-only.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>

int sigsuspend(const sigset_t *mask) {
    int (*original)(const sigset_t *) = dlsym(RTLD_NEXT, "sigsuspend");
    sigset_t copy = *mask;
    return original(&copy);
}
