// Children and threads: their ids and ends, exec, and the memory and the locks that they share.
#include "observe.h"
#include <semaphore.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/shm.h>

extern char **environ;
static char *const EXIT_5[] = {"sh", "-c", "exit 5", NULL};

static void *shared_page(void) {
    return mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
}

static void children(void) {
    siginfo_t info;
    pid_t parent = getpid(), *reported = shared_page();
    catch(SIGCHLD, SA_RESTART);
    pid_t child = fork();
    if (child == 0) {
        *reported = getpid();
        _exit(getppid() == parent && gettid() == getpid() ? 7 : 1);
    }
    SHOW(waitid(P_PID, child, &info, WEXITED | WNOWAIT));
    SHOW(info.si_pid == child && info.si_code == CLD_EXITED ? info.si_status : 0);
    SHOW(kill(child, 0));
    SHOW(status_of(child));
    SHOW(*reported == child && last_signal.si_pid == child);
    SHOW(kill(child, 0));
    SHOW(wait(NULL));

    for (int number = SIGKILL; number <= SIGTERM; number += SIGTERM - SIGKILL) {
        if ((child = fork()) == 0) for (;;) pause();
        SHOW(waitpid(child, NULL, WNOHANG));
        setpgid(child, child);
        kill(-child, number);
        SHOW(status_of(child));
    }
    signal(SIGCHLD, SIG_IGN);
    if (fork() == 0) _exit(0);
    SHOW(wait(NULL));
    signal(SIGCHLD, SIG_DFL);
}

static void *execute(void *unused) {
    execv("/bin/sh", EXIT_5);
    return NULL;
}

static void *outlive(void *first) {
    pthread_join((pthread_t)first, NULL);
    exit(6);
}

static void *crash(void *unused) { abort(); }

static void programs(void) {
    pid_t child;
    SHOW(posix_spawn(&child, "/bin/sh", NULL, NULL, EXIT_5, environ));
    SHOW(status_of(child));
    SHOW(posix_spawn(&child, "/missing", NULL, NULL, EXIT_5, environ));
    if ((child = vfork()) == 0) _exit(4);
    SHOW(status_of(child));
    if ((child = fork()) == 0) pthread_join(start(execute, 0), NULL);
    SHOW(status_of(child));
    if ((child = fork()) == 0) pthread_join(start(crash, 0), NULL);
    SHOW(WTERMSIG(status_of(child)));
    if ((child = fork()) == 0) {
        start(outlive, pthread_self());
        pthread_exit(NULL);
    }
    SHOW(status_of(child));
}

static void sessions_and_orphans(void) {
    int ends[2], ready[2];
    char byte;
    pipe(ends);
    pipe(ready);
    pid_t child = fork();
    if (child == 0) {
        SHOW(setsid() == getpid() && getsid(0) == getpid() && getpgrp() == getpid());
        SHOW(setsid());
        if (fork() == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            write(ready[1], "", 1);
            for (;;) pause();
        }
        _exit(read(ready[0], &byte, 1));
    }
    close(ends[1]);
    SHOW(status_of(child));
    SHOW(read(ends[0], &byte, 1));
}

static struct {
    pthread_mutex_t mutex;
    sem_t taken;
    int counter;
} *shared;

static void init_mutex(int robustness, int protocol) {
    pthread_mutexattr_t kind;
    shared = shared_page();
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, robustness);
    pthread_mutexattr_setprotocol(&kind, protocol);
    pthread_mutex_init(&shared->mutex, &kind);
    sem_init(&shared->taken, 1, 0);
}

static void *count(void *unused) {
    for (int round = 0; round < 5; round++) {
        pthread_mutex_lock(&shared->mutex);
        int old = shared->counter;
        usleep(100);
        shared->counter = old + 1;
        pthread_mutex_unlock(&shared->mutex);
    }
    return NULL;
}

static void mutexes(void) {
    for (int number = SIGKILL; number <= SIGTERM; number += SIGTERM - SIGKILL) {
        init_mutex(PTHREAD_MUTEX_ROBUST, PTHREAD_PRIO_NONE);
        pid_t child = fork();
        if (child == 0) {
            pthread_mutex_lock(&shared->mutex);
            sem_post(&shared->taken);
            usleep(2000);
            raise(number);
        }
        sem_wait(&shared->taken);
        SHOW(pthread_mutex_lock(&shared->mutex) == EOWNERDEAD);
        status_of(child);
    }

    init_mutex(PTHREAD_MUTEX_STALLED, PTHREAD_PRIO_INHERIT);
    pthread_t threads[] = {start(count, 0), start(count, 0), start(count, 0)};
    for (int index = 0; index < 3; index++) pthread_join(threads[index], NULL);
    SHOW(shared->counter);
}

static void memory(void) {
    struct shmid_ds status;
    int segment = shmget(IPC_PRIVATE, 5000, IPC_CREAT | 0600), *word = shmat(segment, NULL, 0);
    shmctl(segment, IPC_RMID, NULL);
    pid_t child = fork();
    if (child == 0) _exit((shmctl(segment, IPC_STAT, &status), *word = status.shm_nattch));
    status_of(child);
    SHOW(*word);
    SHOW((shmctl(segment, IPC_STAT, &status), status.shm_nattch));
    SHOW(status.shm_segsz);
    SHOW(shmdt(word));
    SHOW(shmctl(segment, IPC_STAT, &status));

    char *old = sbrk(100000);
    old[99999] = 1;
    SHOW((char *)sbrk(-100000) - old);
}

int main(void) {
    RUN(children);
    RUN(programs);
    RUN(sessions_and_orphans);
    RUN(mutexes);
    RUN(memory);
}
