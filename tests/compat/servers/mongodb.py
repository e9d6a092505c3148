"""Initiates the replica set of the `mongodb` script, and creates users and data."""
import os
import time

from pymongo import MongoClient

HOST = os.environ["HOST"]


def connect(port, **options):
    return MongoClient(HOST, port, directConnection=True, serverSelectionTimeoutMS=120_000, **options)


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("the replica set did not become ready")
        time.sleep(0.2)


connect(21003).admin.command("ping")
admin = connect(21002).admin
# The secondary has no vote, so that a slow machine cannot cause an election.
members = [{"_id": 0, "host": f"{HOST}:21002"}, {"_id": 1, "host": f"{HOST}:21003", "priority": 0, "votes": 0}]
admin.command("replSetInitiate", {"_id": "shop", "members": members})
wait_until(lambda: admin.command("hello")["isWritablePrimary"])
admin.command("createUser", "admin", pwd="secret", roles=["root"])

client = connect(21002, username="admin", password="secret", w=2)
monitoring = [{"role": "clusterMonitor", "db": "admin"}, {"role": "read", "db": "local"}]
client.admin.command("createUser", "monitor", pwd="p@ss\u00a0\u00bd", roles=monitoring)
client["$external"].command("createUser", "CN=client,O=client", roles=monitoring)
client.shop.orders.create_index("state")
client.shop.orders.insert_many({"_id": number, "state": "open"} for number in range(20))
client.shop.command("create", "open_orders", viewOn="orders", pipeline=[])
wait_until(lambda: [member["state"] for member in client.admin.command("replSetGetStatus")["members"]] == [1, 2])
secondary = connect(21003, username="admin", password="secret").admin
wait_until(lambda: [member["state"] for member in secondary.command("replSetGetStatus")["members"]] == [1, 2])
# Diagnostic data is sampled once a second.
wait_until(lambda: len(client.admin.command("getDiagnosticData")["data"].get("replSetGetStatus", {}).get("members", [])) == 2)
time.sleep(1)
