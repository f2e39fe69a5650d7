// A library that makes the file system lack one call, as shared folders and FUSE do. $RAFT_LACKS names the call, and
// $RAFT_ERRNO is its error.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

static int lacks(const char *call) {
    if (strcmp(getenv("RAFT_LACKS"), call) != 0) return 0;
    errno = atoi(getenv("RAFT_ERRNO"));
    return 1;
}

void *mmap(void *address, size_t size, int access, int flags, int fd, off_t offset) {
    if (fd >= 0 && (flags & MAP_SHARED) && lacks("mmap")) return MAP_FAILED;
    return REAL(mmap)(address, size, access, flags, fd, offset);
}

void *mmap64(void *address, size_t size, int access, int flags, int fd, off64_t offset) {
    return mmap(address, size, access, flags, fd, offset);
}

int fsync(int fd) {
    struct stat status;
    return fstat(fd, &status) == 0 && S_ISDIR(status.st_mode) && lacks("fsync") ? -1 : REAL(fsync)(fd);
}

int flock(int fd, int operation) { return lacks("flock") ? -1 : REAL(flock)(fd, operation); }
