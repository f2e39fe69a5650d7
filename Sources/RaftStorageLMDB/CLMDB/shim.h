#include <lmdb.h>
#ifdef __linux__
#include <sys/syscall.h>
#include <unistd.h>
#else
#include <errno.h>
#endif

// Linux's fallocate, which Swift's Glibc does not show: unlike posix_fallocate it writes nothing where the file system
// cannot allocate.
static inline int raft_fallocate(int file, long size) {
#ifdef __linux__
    return (int)syscall(SYS_fallocate, file, 0, 0L, size);
#else
    errno = EOPNOTSUPP;
    return -1;
#endif
}
