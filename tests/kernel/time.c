// Clocks, sleeps, the timeouts of futexes, timers, and loops that wait without a call.
#include "observe.h"
#include <linux/futex.h>
#include <semaphore.h>
#include <sys/timerfd.h>

static void sleeps(void) {
    struct timeval day;
    long before = now_ms(CLOCK_MONOTONIC);
    SHOW(usleep(20000));
    clock_t used = clock();
    SHOW((usleep(200000), clock() - used < CLOCKS_PER_SEC / 10));
    SHOW(now_ms(CLOCK_MONOTONIC) - before >= 20);
    struct timespec deadline = after_ms(CLOCK_REALTIME, 10);
    SHOW(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &deadline, NULL));
    SHOW(now_ms(CLOCK_REALTIME) >= deadline.tv_sec * 1000 + deadline.tv_nsec / 1000000);
    gettimeofday(&day, NULL);
    SHOW(labs(day.tv_sec - time(NULL)) < 30 && labs(day.tv_sec - syscall(SYS_time, NULL)) < 30);
    SHOW(nanosleep(&(struct timespec){0, 2000000000}, NULL));
    SHOW(clock_gettime(99, &deadline));
}

static long futex(int *word, int operation, int value, struct timespec *timeout) {
    return syscall(SYS_futex, word, operation, value, timeout, NULL, FUTEX_BITSET_MATCH_ANY);
}

static void futex_timeouts(void) {
    int word = 1;
    long before = now_ms(CLOCK_MONOTONIC);
    SHOW(futex(&word, FUTEX_WAIT_PRIVATE, 0, NULL));
    SHOW(futex(&word, FUTEX_WAIT_PRIVATE, 1, &(struct timespec){0, 10000000}));
    struct timespec deadline = after_ms(CLOCK_MONOTONIC, 10);
    SHOW(futex(&word, FUTEX_WAIT_BITSET, 1, &deadline));
    deadline = after_ms(CLOCK_REALTIME, 10);
    SHOW(futex(&word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 1, &deadline));
    SHOW(now_ms(CLOCK_MONOTONIC) - before >= 30);
    SHOW(futex(&word, FUTEX_WAKE, 1, NULL));
}

static void timer_files(void) {
    unsigned long count;
    struct itimerspec setting = {.it_value = after_ms(CLOCK_REALTIME, 10)};
    int timer = timerfd_create(CLOCK_REALTIME, 0);
    SHOW(events(timer, 0));
    timerfd_settime(timer, TFD_TIMER_ABSTIME, &setting, NULL);
    SHOW((read(timer, &count, sizeof count), count));
    SHOW(events(timer, 0));
    timerfd_settime(timer, 0, &(struct itimerspec){{0, 2000000}, {0, 2000000}}, NULL);
    usleep(21000);
    SHOW(events(timer, POLLIN));
    SHOW((read(timer, &count, sizeof count), count >= 10));
    timerfd_settime(timer, 0, &(struct itimerspec){.it_value = {100, 0}}, &setting);
    SHOW(setting.it_interval.tv_nsec);
    SHOW((timerfd_gettime(timer, &setting), setting.it_value.tv_sec > 50));
    fcntl(timer, F_SETFL, O_NONBLOCK);
    SHOW(read(timer, &count, sizeof count));
}

static sem_t expired;
static int timer_value;

static void note_expiry(union sigval value) {
    timer_value = value.sival_int;
    sem_post(&expired);
}

static void signalling_timers(void) {
    timer_t timer;
    struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_notify_function = note_expiry, .sigev_value = {42}};
    sem_init(&expired, 0, 0);
    SHOW(timer_create(CLOCK_MONOTONIC, &event, &timer));
    timer_settime(timer, 0, &(struct itimerspec){.it_value = {0, 5000000}}, NULL);
    SHOW((sem_wait(&expired), timer_value));
    SHOW(timer_delete(timer));
    SHOW(alarm(1000));
    SHOW(alarm(0) > 900);
}

static void overruns(void) {
    timer_t timer;
    sigset_t set = set_of(SIGUSR1);
    mask(SIG_BLOCK, SIGUSR1);
    timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGUSR1}, &timer);
    timer_settime(timer, 0, &(struct itimerspec){{0, 2000000}, {0, 2000000}}, NULL);
    usleep(21000);
    SHOW(sigwaitinfo(&set, NULL));
    SHOW(timer_getoverrun(timer) >= 9);
    timer_delete(timer);
}

static volatile int is_set;

static void *set_later(void *unused) {
    usleep(1000);
    is_set = 1;
    return NULL;
}

static void spinning(void) {
    for (int way = 0; way < 4; way++) {
        is_set = 0;
        pthread_t thread = start(set_later, 0);
        while (way == 0 && !is_set) {}
        while (way == 1 && !is_set) now_ms(CLOCK_MONOTONIC);
        while (way == 2 && !is_set) sched_yield();
        while (way == 3 && !is_set) access("/", F_OK);
        SHOW(pthread_join(thread, NULL));
    }
}

int main(void) {
    RUN(sleeps);
    RUN(futex_timeouts);
    RUN(timer_files);
    RUN(signalling_timers);
    RUN(overruns);
    RUN(spinning);
}
