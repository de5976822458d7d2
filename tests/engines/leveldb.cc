// A driver for LevelDB or, with -DROCKSDB, for RocksDB. Its argument is `sync` or `nosync`.
#ifdef ROCKSDB
#include <rocksdb/db.h>
using namespace rocksdb;
#else
#include <leveldb/db.h>
#include <leveldb/write_batch.h>
using namespace leveldb;
#endif
#include <iostream>
#include <sstream>

int main(int, char **argv) {
    Options options;
    options.create_if_missing = true;
    options.write_buffer_size = 64 << 10;
    WriteOptions write_options;
    write_options.sync = std::string(argv[1]) == "sync";

    DB *db;
    Status status = DB::Open(options, getenv("SPLITBRAIN_DATA"), &db);
    for (std::string line, verb, key, value;;) {
        std::cout << (status.ok() ? "ok " + value : "err " + status.ToString()) << std::endl;
        if (!getline(std::cin, line)) return 0;
        std::istringstream words(line);
        words >> verb;
        if (verb == "get") {
            words >> key;
            status = db->Get(ReadOptions(), key, &value);
            if (status.IsNotFound()) status = Status::OK(), value = "-";
        } else if (verb == "set") {
            WriteBatch batch;
            while (words >> key >> value) value == "-" ? batch.Delete(key) : batch.Put(key, value);
            status = db->Write(write_options, &batch);
        } else {
            delete db;
        }
    }
}
