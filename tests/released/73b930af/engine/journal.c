// A driver with one thread, for a log of fixed records. Its planted bug needs a kill and then a power
// failure: the recovery does not sync the records that it has read. Any argument repairs that.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { KEYS_MAX = 16, WORD_BYTES = 32 };

struct record {
    uint32_t checksum;
    char pairs[252];
};

static char values[KEYS_MAX][WORD_BYTES];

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

int main(int argument_count, char **arguments) {
    (void)arguments;
    setvbuf(stdout, NULL, _IOLBF, 0);
    int folder = open(getenv("SPLITBRAIN_DATA"), O_RDONLY);
    int journal = openat(folder, "journal", O_RDWR | O_CREAT, 0644);
    require(journal >= 0);

    struct record record;
    off_t end = 0;
    while (pread(journal, &record, sizeof record, end) == sizeof record &&
           record.checksum == checksum(&record)) {
        apply(record.pairs);
        end += sizeof record;
    }
    if (argument_count > 1 || end == 0) {
        require(ftruncate(journal, end) == 0 && fsync(journal) == 0 && fsync(folder) == 0);
    }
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
            require(syncfs(journal) == 0);
            end += sizeof record;
            apply(record.pairs);
        }
        puts("ok");
    }
}
