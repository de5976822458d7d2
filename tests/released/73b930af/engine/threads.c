// A driver with two threads, for a log of fixed records. The second thread syncs the log. Its planted
// bug is a race: a write is acknowledged without waiting for that sync. Any argument repairs that.
#define _GNU_SOURCE
#include <fcntl.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { KEYS_MAX = 16, WORD_BYTES = 32, STACK_BYTES = 65536 };

struct record {
    uint32_t checksum;
    char pairs[252];
};

static char values[KEYS_MAX][WORD_BYTES];
static int journal, requests[2], replies[2];
static _Alignas(16) char stack[STACK_BYTES];

static void require(int has_succeeded) {
    if (!has_succeeded) {
        puts("err a file call has failed");
        exit(0);
    }
}

// FNV-1a.
static uint32_t checksum(const struct record *record) {
    uint32_t hash = 2166136261u;
    for (size_t index = 0; index < sizeof record->pairs; index++) {
        hash = (hash ^ (unsigned char)record->pairs[index]) * 16777619u;
    }
    return hash;
}

static void apply(const char *pairs) {
    int key, length;
    char value[WORD_BYTES];
    while (sscanf(pairs, " key%d %31s%n", &key, value, &length) == 2) {
        strcpy(values[key % KEYS_MAX], value);
        pairs += length;
    }
}

static int sync_on_request(void *unused) {
    (void)unused;
    char byte;
    while (read(requests[0], &byte, 1) == 1) {
        require(syncfs(journal) == 0 && write(replies[1], &byte, 1) == 1);
    }
    return 0;
}

int main(int argument_count, char **arguments) {
    (void)arguments;
    setvbuf(stdout, NULL, _IOLBF, 0);
    int folder = open(getenv("SPLITBRAIN_DATA"), O_RDONLY);
    journal = openat(folder, "journal", O_RDWR | O_CREAT, 0644);
    require(journal >= 0);

    struct record record;
    off_t end = 0;
    while (pread(journal, &record, sizeof record, end) == sizeof record &&
           record.checksum == checksum(&record)) {
        apply(record.pairs);
        end += sizeof record;
    }
    require(ftruncate(journal, end) == 0 && fsync(journal) == 0 && fsync(folder) == 0);

    int as_thread = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND | CLONE_THREAD;
    require(pipe(requests) == 0 && pipe(replies) == 0);
    require(clone(sync_on_request, stack + STACK_BYTES, as_thread, NULL) > 0);
    puts("ok");

    char line[sizeof record.pairs];
    while (fgets(line, sizeof line, stdin)) {
        int key;
        if (sscanf(line, "get key%d", &key) == 1) {
            const char *value = values[key % KEYS_MAX];
            printf("ok %s\n", *value ? value : "-");
            continue;
        }
        if (strncmp(line, "set", 3) == 0) {
            strncpy(record.pairs, line + 3, sizeof record.pairs);
            record.checksum = checksum(&record);
            require(pwrite(journal, &record, sizeof record, end) == sizeof record);
            char byte = 0;
            require(write(requests[1], &byte, 1) == 1);
            require(argument_count == 1 || read(replies[0], &byte, 1) == 1);
            end += sizeof record;
            apply(record.pairs);
        }
        puts("ok");
    }
}
