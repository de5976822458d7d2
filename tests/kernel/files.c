// Paths, directories, metadata, and what a process reads about itself and its machine.
#include "observe.h"
#include <dirent.h>
#include <ifaddrs.h>
#include <limits.h>
#include <netdb.h>
#include <pwd.h>

static char text[PATH_MAX], other[PATH_MAX];

static int count_entries(DIR *directory) {
    int count = 0;
    while (readdir(directory)) count++;
    return count;
}

static void paths(void) {
    struct stat one, two;
    strcpy(text, "/tmp/conformance-XXXXXX");
    SHOW(mkdtemp(text) != NULL);
    int home = open(".", O_RDONLY);
    SHOW(chdir(text));
    SHOW(strcmp(getcwd(other, sizeof other), text) == 0);
    SHOW(stat("../../bin/sh", &one));
    SHOW(mkdir("inner", 0700));
    SHOW(mkdir("inner/", 0700));
    SHOW(symlink(text, "inner/link"));
    SHOW(strcmp(realpath("inner/link/inner/..", other), text) == 0);
    SHOW((stat("inner/link", &one), stat(text, &two), one.st_ino == two.st_ino && one.st_dev == two.st_dev));
    SHOW(rmdir("inner"));
    SHOW(unlink("inner/link") + rmdir("inner") + fchdir(home) + rmdir(text));
    SHOW(access(text, F_OK));
}

static void directories(void) {
    mkdir("many", 0700);
    for (int index = 0; index < 1500; index++) {
        sprintf(text, "many/an entry with a long name, number %d", index);
        mknod(text, S_IFIFO | 0600, 0);
    }
    DIR *directory = opendir("many");
    SHOW(count_entries(directory));
    rewinddir(directory);
    for (struct dirent *entry; (entry = readdir(directory));) {
        if (entry->d_type == DT_FIFO) unlinkat(dirfd(directory), entry->d_name, 0);
    }
    rewinddir(directory);
    SHOW(count_entries(directory));
    SHOW(rmdir("many"));
}

static void metadata(void) {
    struct stat before, after;
    struct statx extended;
    int file = open("file", O_CREAT | O_RDWR, 0600);
    fstat(file, &before);
    SHOW(before.st_uid == geteuid() && labs(before.st_mtime - time(NULL)) < 30);
    usleep(30000);
    write(file, "abc", 3);
    stat("file", &after);
    SHOW(memcmp(&before.st_mtim, &after.st_mtim, sizeof after.st_mtim) != 0 && before.st_ino == after.st_ino);
    futimens(file, (struct timespec[]){{5, 0}, {7, 0}});
    statx(AT_FDCWD, "file", 0, STATX_BASIC_STATS, &extended);
    SHOW(extended.stx_mtime.tv_sec);
    SHOW(extended.stx_atime.tv_sec);
    SHOW(extended.stx_ctime.tv_sec >= after.st_mtime);
    fstat(file, &before), usleep(30000), link("file", "second"), fstat(file, &after), unlink("second");
    SHOW(memcmp(&before.st_ctim, &after.st_ctim, sizeof after.st_ctim) != 0 && after.st_mtime == 7);
    SHOW(extended.stx_size);
    SHOW(extended.stx_mode);
    SHOW(stat("file/inner", &after));
    SHOW(syscall(SYS_utimes, "file", -1L));
    SHOW(fcntl(file, F_GETLK, -1L));
    SHOW(fsync(open("file", O_PATH)));
    SHOW(syncfs(-1));
    sprintf(text, "/proc/self/fd/%d", file);
    other[readlink(text, other, sizeof other)] = 0;
    SHOW(strcmp(other, realpath("file", text)) == 0);
    unlink("file");
}

static void own_process(void) {
    int id = 0;
    size_t size;
    void *stack;
    pthread_attr_t attributes;
    SHOW((fscanf(fopen("/proc/self/stat", "r"), "%d", &id), id == getpid()));
    sprintf(text, "/proc/%d/task/%d", id, id);
    SHOW(access(text, F_OK));
    SHOW(count_entries(opendir("/proc/self/task")));
    SHOW(realpath("/proc/self/exe", text) && strcmp(strrchr(text, '/'), "/files") == 0);
    SHOW(pthread_getattr_np(pthread_self(), &attributes));
    pthread_attr_getstack(&attributes, &stack, &size);
    SHOW((size_t)((char *)&id - (char *)stack) < size);
    closefrom(3);
    SHOW(count_entries(opendir("/proc/self/fd")));
    SHOW(system("exit 3"));
    SHOW(system("echo '#!/bin/sh\n[ $0 = \"$PWD/script\" ]' >script; chmod +x script; \"$PWD/script\" && rm script"));
}

static void machine(void) {
    struct addrinfo *found;
    struct ifaddrs *interface;
    int has_loopback = 0;
    SHOW(getpwnam("root")->pw_uid);
    SHOW(getaddrinfo("localhost", "80", &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found));
    SHOW(getifaddrs(&interface));
    for (; interface; interface = interface->ifa_next) {
        struct sockaddr_in *address = (void *)interface->ifa_addr;
        has_loopback |= address && address->sin_family == AF_INET && address->sin_addr.s_addr == htonl(INADDR_LOOPBACK);
    }
    SHOW(has_loopback);
    SHOW(read(open("/dev/urandom", O_RDONLY), other, sizeof other));
}

int main(void) {
    RUN(paths);
    RUN(directories);
    RUN(metadata);
    RUN(own_process);
    RUN(machine);
}
