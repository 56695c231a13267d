// npm's consul against an agent on 127.0.0.1:8500.
const assert = require("node:assert");
const Consul = require("consul");

async function main() {
  const client = new Consul();
  assert.equal(await client.kv.set("node/a", "1"), true);
  assert.equal((await client.kv.get("node/a")).Value, "1");
  assert.deepEqual(await client.kv.keys("node/"), ["node/a"]);
  const changed = new Promise((resolve, reject) => {
    const watch = client.watch({ method: client.kv.get, options: { key: "node/a" } });
    watch.on("error", reject);
    watch.on("change", (row) => {
      if (row.Value === "2") {
        watch.end();
        resolve();
      }
    });
  });
  await client.kv.set("node/a", "2");
  await changed;
  const { ID } = await client.session.create({ name: "node", lockdelay: "0s" });
  assert.equal(await client.kv.set({ key: "node/lock", value: "me", acquire: ID }), true);
  await client.session.destroy(ID);
  await client.agent.service.register({ name: "node", port: 81, check: { ttl: "10m", status: "passing" } });
  let found = [];
  while (found.length === 0) found = await client.health.service({ service: "node", passing: true });
  assert.equal(found[0].Service.Port, 81);
  await client.agent.service.deregister("node");
  await client.kv.del({ key: "node/", recurse: true });
  assert.ok((await client.agent.members()).length >= 1);
  console.log("consul of npm: all answers are right");
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
