// A driver for bbolt. Its argument is `sync` or `nosync`.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	bolt "go.etcd.io/bbolt"
)

var bucket = []byte("kv")

func get(tx *bolt.Tx, key string) string {
	if stored := tx.Bucket(bucket); stored != nil && stored.Get([]byte(key)) != nil {
		return string(stored.Get([]byte(key)))
	}
	return "-"
}

// set stores a deletion as the value "-", which is also the answer for a missing key.
func set(tx *bolt.Tx, pairs []string) error {
	stored, err := tx.CreateBucketIfNotExists(bucket)
	for i := 0; err == nil && i < len(pairs); i += 2 {
		err = stored.Put([]byte(pairs[i]), []byte(pairs[i+1]))
	}
	return err
}

func main() {
	db, err := bolt.Open(os.Getenv("SPLITBRAIN_DATA")+"/data.db", 0o644, &bolt.Options{NoSync: os.Args[1] != "sync"})
	for input, value := bufio.NewReader(os.Stdin), ""; ; {
		if err == nil {
			fmt.Println("ok", value)
		} else {
			fmt.Println("err", err)
		}
		line, end := input.ReadString('\n')
		if end != nil {
			return
		}
		switch words := strings.Fields(line); words[0] {
		case "get":
			err = db.View(func(tx *bolt.Tx) error { value = get(tx, words[1]); return nil })
		case "set":
			err = db.Update(func(tx *bolt.Tx) error { return set(tx, words[1:]) })
		case "close":
			err = db.Close()
		}
	}
}
