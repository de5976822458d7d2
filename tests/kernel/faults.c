// faults sync|jump: what a program observes of a fault that a test cannot inflict on Linux.
#include "observe.h"
#include <sys/timerfd.h>

// The first sync fails. Each open file description reports that once, and so does its file system.
static void failed_sync(void) {
    int file = open("key0", O_RDWR), mapped = open("key0", O_RDWR), other = open("key0", O_RDWR);
    int folder = open(".", O_RDONLY), other_folder = open(".", O_RDONLY);
    char *map = mmap(NULL, 4096, PROT_READ, MAP_SHARED, mapped, 0);
    write(file, "0", 1);
    SHOW(fsync(file));
    SHOW(msync(map, 4096, MS_SYNC));
    SHOW(msync(map, 4096, MS_SYNC));
    SHOW(fsync(mapped));
    SHOW(fsync(other));
    SHOW(syncfs(folder));
    SHOW(syncfs(folder));
    SHOW(syncfs(other_folder));
    SHOW(syncfs(open(".", O_RDONLY)));
}

// The clock jumps while it waits.
static void jump(void) {
    long count;
    int timer = timerfd_create(CLOCK_REALTIME, 0);
    struct itimerspec setting = {.it_value = after_ms(CLOCK_REALTIME, 1000000)};
    timerfd_settime(timer, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET, &setting, NULL);
    SHOW(read(timer, &count, sizeof count));
}

int main(int argc, char **argv) {
    strcmp(argv[1], "sync") == 0 ? failed_sync() : jump();
}
