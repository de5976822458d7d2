// A driver for NeDB, on Node. It appends without syncing, so a power failure loses writes.
const Datastore = require("@seald-io/nedb");
const readline = require("node:readline");

async function serve() {
  const store = new Datastore({ filename: `${process.env.SPLITBRAIN_DATA}/data` });
  await store.loadDatabaseAsync();
  console.log("ok");
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [verb, _id, value] = line.split(" ");
    if (verb === "set") await store.updateAsync({ _id }, { _id, value }, { upsert: true });
    console.log("ok", (await store.findOneAsync({ _id }))?.value ?? "-");
  }
}

serve();
