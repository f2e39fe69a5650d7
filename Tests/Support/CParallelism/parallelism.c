#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

// Lets `swift test` run one test for each core, unless the environment asks for another number.
//
// By default, Swift Testing starts all tests at once. Thousands of them then queue for a few threads, and the timeouts of
// real nodes expire while they wait. A manifest cannot pass options to the test runner, and no Swift code runs before it.
__attribute__((constructor)) static void limit_parallelism(void) {
    char cores[24];
    snprintf(cores, sizeof cores, "%ld", sysconf(_SC_NPROCESSORS_ONLN));
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", cores, 0);
}
