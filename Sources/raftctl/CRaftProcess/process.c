#define _GNU_SOURCE
#include "CRaftProcess.h"

#ifdef __linux__
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

int raft_adopt_orphans(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1); }

void raft_set_process_name(const char *name) { prctl(PR_SET_NAME, name); }

int raft_open_child_signals(void) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    return signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
}

pid_t raft_start_child(char *const arguments[], pid_t group) {
    // The child writes the error of its start here. A successful start closes the pipe.
    int failure[2];
    if (pipe2(failure, O_CLOEXEC) != 0) return -errno;
    pid_t parent = getpid();
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() != parent) _exit(126);
        setpgid(0, group);
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execvp(arguments[0], arguments);
        int error = errno;
        _exit(write(failure[1], &error, sizeof error) < 0 ? 126 : 127);
    }
    int error = errno;
    close(failure[1]);
    if (child > 0 && read(failure[0], &error, sizeof error) != sizeof error) error = 0;
    close(failure[0]);
    return error == 0 ? child : -error;
}
#endif
