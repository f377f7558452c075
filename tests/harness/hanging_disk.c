// Preloaded into a process, this makes its syncs wait for as long as the file exists that DISK_HANGS_FILE names.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define LOOK_MICROSECONDS 50000

static void wait_for_disk(void) {
    const char *marker = getenv("DISK_HANGS_FILE");
    while (marker && access(marker, F_OK) == 0) usleep(LOOK_MICROSECONDS);
}

int fsync(int file) {
    wait_for_disk();
    return (int)syscall(SYS_fsync, file);
}

int fdatasync(int file) {
    wait_for_disk();
    return (int)syscall(SYS_fdatasync, file);
}
