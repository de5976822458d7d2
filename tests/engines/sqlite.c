// A driver for SQLite. Its arguments are the journal mode and `synchronous`, such as `wal full`.
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static sqlite3 *db;
static char *value, *line;

static int keep_value(void *unused, int count, char **row, char **names) {
    value = strdup(row[0]);
    return 0;
}

// Runs a statement with up to two parameters, and returns whether it has succeeded.
static int run(const char *format, const char *first, const char *second) {
    return sqlite3_exec(db, sqlite3_mprintf(format, first, second), keep_value, NULL, NULL) == SQLITE_OK;
}

int main(int argc, char **argv) {
    int is_ok = sqlite3_open(sqlite3_mprintf("%s/data.db", getenv("SPLITBRAIN_DATA")), &db) == SQLITE_OK &&
                run("pragma synchronous = %s; pragma journal_mode = %s", argv[2], argv[1]) &&
                run("pragma wal_autocheckpoint = 20; create table if not exists kv (k primary key, v)", 0, 0);
    for (size_t size = 0;;) {
        printf("%s %s\n", is_ok ? "ok" : "err", !is_ok ? sqlite3_errmsg(db) : value ? value : "-");
        fflush(stdout);
        if (!is_ok) run("rollback", 0, 0);
        if (getline(&line, &size, stdin) < 0) return 0;
        char *verb = strtok(line, " \n"), *key = strtok(NULL, " \n");
        value = NULL;
        if (!strcmp(verb, "close")) is_ok = sqlite3_close(db) == SQLITE_OK;
        if (!strcmp(verb, "get")) is_ok = run("select v from kv where k = %Q", key, 0);
        if (strcmp(verb, "set")) continue;
        for (is_ok = run("begin", 0, 0); is_ok && key; key = strtok(NULL, " \n")) {
            char *text = strtok(NULL, " \n");
            is_ok = run(*text == '-' ? "delete from kv where k = %Q" : "replace into kv values (%Q, %Q)", key, text);
        }
        is_ok = is_ok && run("commit", 0, 0);
    }
}
