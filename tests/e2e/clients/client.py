"""PyPI's py-consul against an agent on 127.0.0.1:8500."""
import consul

client = consul.Consul()
assert client.kv.put("python/a", "1")
index, row = client.kv.get("python/a")
assert row["Value"] == b"1", row
assert client.kv.get("python/a", index=index, wait="1s")[1]["Value"] == b"1"
assert client.kv.put("python/a", "2", cas=row["ModifyIndex"])
assert not client.kv.put("python/a", "3", cas=row["ModifyIndex"])
assert client.kv.get("python/", keys=True)[1] == ["python/a"]
session = client.session.create(name="python", behavior="delete", ttl=10)
assert client.kv.put("python/lock", "me", acquire=session)
assert client.session.renew(session)["ID"] == session
assert client.session.destroy(session)
assert client.kv.get("python/lock")[1] is None
check = consul.Check.ttl("10m")
assert client.agent.service.register("python", service_id="py1", port=80, tags=["a"], check=check)
assert client.agent.check.ttl_pass("service:py1")
index, found = None, []
while not found:
    index, found = client.health.service("python", passing=True, index=index, wait="5s")
assert found[0]["Service"]["Port"] == 80, found
assert "python" in client.catalog.services()[1]
assert client.agent.service.deregister("py1")
assert client.kv.delete("python/", recurse=True)
assert client.status.leader()
print("py-consul: all answers are right")
