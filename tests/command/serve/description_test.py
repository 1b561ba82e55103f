"""openapi.json beside the server that it describes: each path and method, its statuses, and the keys of its answers."""

import unittest

from tests.command.serve.world import World, event

ALL = "/api/v1/subscriptions"
ONE = ALL + "/{name}"
HOOK = "http://127.0.0.1:1/never-asked"
# What makes each operation succeed: body or query, and the status it then has.
EXAMPLES = {
    ("get", "/api/v1/events"): [({"query": {"payload": "true", "limit": 1}}, 200),
                                ({"query": {"status": "dead"}}, 200)],
    ("post", "/api/v1/events"): [({"body": event(100)}, 201), ({"body": event(100)}, 200), ({"body": {"a": 1}}, 400),
                                 ({"body": event(100, aggregate="2")}, 409), ({"body": [event(101), event(102)]}, 200),
                                 ({"body": "x", "headers": {"Content-Type": "text/plain"}}, 415)],
    ("get", "/api/v1/events/{event_no}"): [({"path": "/api/v1/events/E1"}, 200),
                                           ({"path": "/api/v1/events/no/such"}, 404)],
    ("get", "/api/v1/event"): [({"query": {"event_no": "E1"}}, 200), ({"query": {"event_no": ".."}}, 404), ({}, 400)],
    ("get", "/api/v1/destination"): [({"query": {"route": "*"}}, 200), ({"query": {"subscription": "hook"}}, 200),
                                     ({"query": {"route": "no.such"}}, 404), ({}, 400)],
    ("get", "/api/v1/stats"): [({}, 200)],
    ("get", "/api/v1/timeline"): [({"query": {"by": by}}, 200) for by in ("minute", "hour", "day")],
    ("get", "/api/v1/groups"): [({}, 200), ({"query": {"by": "colour"}}, 400)],
    ("get", "/api/v1/suggestions"): [({}, 200)],
    ("get", "/api/v1/relays"): [({}, 200)],
    ("get", "/api/v1/routes/history"): [({}, 200), ({"query": {"step": "hour", "count": 2}}, 200)],
    **{("post", f"/api/v1/routes/{verb}"): [({"body": {"route": "*"}}, 200), ({"body": {"route": "no.such"}}, 400)]
       for verb in ("pause", "resume", "try")},
    ("get", "/api/v1/session"): [({}, 200)],
    ("post", "/api/v1/retry"): [({"body": {"event_no": ["E1", "no-such"]}}, 200), ({"body": {}}, 400)],
    ("post", "/api/v1/cancel"): [({"body": {"filter": {"topic": "none"}, "reason": "why not"}}, 200),
                                 ({"body": {}}, 400)],
    ("post", "/api/v1/send"): [({"body": {"event_no": ["E1", "no-such"], "again": True, "dry_run": True}}, 200),
                               ({"body": {"filter": {"topic": "none"}}}, 200),
                               ({"body": {"filter": {"status": "succeeded"}}}, 400)],
    ("post", "/api/v1/archive"): [({"body": {"older_than": "7d"}}, 200), ({"body": {}}, 400)],
    ("get", ALL): [({}, 200)],
    ("post", ALL): [({"body": {"name": "new", "to": HOOK, "topic": "a.*", "order": "aggregate"}}, 201),
                    ({"body": {"name": "new", "to": HOOK}}, 409), ({"body": {"name": "far", "to": "stdout:"}}, 400)],
    ("get", ONE): [({"path": f"{ALL}/program"}, 200), ({"path": f"{ALL}/none"}, 404)],
    ("patch", ONE): [({"path": f"{ALL}/new", "body": {"attempts": 3}}, 200), ({"path": f"{ALL}/new", "body": []}, 400)],
    ("delete", ONE): [({"path": f"{ALL}/new"}, 200), ({"path": f"{ALL}/new"}, 404)],
    **{("post", f"{ONE}/{verb}"): [({"path": f"{ALL}/{name}/{verb}", "body": body}, status)
                                   for name, status in ((fit, 200), ("none", 404))]
       for verb, fit, body in (("pause", "hook", {"reason": "why not"}), ("resume", "hook", {}), ("rotate", "hook", {}),
                               ("test", "program", {"payload": [1]}), ("replay", "hook", {"all": True}))},
    ("get", "/api/v1/openapi.json"): [({}, 200)],
}
ROLES = {"questions": "read", "operations": "operate", "ingest": "ingest", "management": "manage"}
TYPES = {"object": dict, "array": list, "string": str, "integer": int, "number": float, "boolean": bool}


class Description:
    def __init__(self, document):
        self.document = document

    def resolve(self, node):
        while "$ref" in node:
            name = node["$ref"]
            node = self.document
            for part in name.removeprefix("#/").split("/"):
                node = node[part]
        return node

    def differences(self, schema, value, place="answer"):
        """Where the value is not as the schema says; a key that is not described counts, too."""
        schema = self.resolve(schema)
        if "oneOf" in schema:
            every = [list(self.differences(one, value, place)) for one in schema["oneOf"]]
            if all(every):
                yield from every[0]
            return
        if value is None and schema.get("nullable"):
            return
        kind = schema.get("type")
        if kind and type(value) is not TYPES[kind]:
            yield f"{place} is no {kind}: {value!r}"
        elif "enum" in schema and value not in schema["enum"]:
            yield f"{place} is none of {schema['enum']}: {value!r}"
        elif kind == "array":
            for one in value:
                yield from self.differences(schema["items"], one, place + "[]")
        elif "properties" in schema:
            for key in {*schema["required"]} - {*value}:
                yield f"{place} has no {key}"
            for key, one in value.items():
                if key in schema["properties"]:
                    yield from self.differences(schema["properties"][key], one, f"{place}.{key}")
                else:
                    yield f"{place}.{key} is not described"


class DescriptionTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.world.put([event(number, event_headers={"a": "b"}) for number in (1, 2)])
        self.world.waybill("relay", "--to", "exec:true", "--drain")
        self.world.put([event(3, max_retry_count=1)])
        self.world.waybill("relay", "--to", "exec:false", "--drain", status=3)
        self.world.waybill("rollup")
        for name, to in (("hook", HOOK), ("program", "exec:true")):
            self.world.waybill("subscriptions", "add", name, "--to", to, "--from", "start")
        self.world.serve("--allow-destination", HOOK, "--allow-destination", "exec:true", tokens=True)
        self.description = Description(self.world.ask("GET", "/api/v1/openapi.json").json)

    def operations(self):
        for path, item in self.description.document["paths"].items():
            for method, operation in item.items():
                yield method, path, operation

    def check(self, operation, answer, status):
        self.assertEqual(answer.status, status, answer.text)
        self.assertIn(str(status), operation["responses"])
        response = self.description.resolve(operation["responses"][str(status)])
        schema = response["content"]["application/json"]["schema"]
        self.assertEqual(list(self.description.differences(schema, answer.json)), [])

    def test_each_operation_does_what_is_described(self):
        self.assertEqual({(method, path) for method, path, _ in self.operations()}, set(EXAMPLES))
        for method, path, operation in self.operations():
            role = ROLES[operation["tags"][0]]
            for request, status in EXAMPLES[method, path]:
                with self.subTest(f"{method} {path}", **request):
                    answer = self.world.ask(method.upper(), request.get("path", path), request.get("body"), role,
                                            request.get("headers"), **request.get("query", {}))
                    self.check(operation, answer, status)

    def test_reasons_and_dead_deliveries_are_described(self):
        routes = '[[route]]\nto = "exec:false"\nname = "shop"\nrate = "1000/s"\n'
        (self.world.folder / "routes.toml").write_text(routes, encoding="utf-8")
        for name in ("hook", "program"):  # The relay may not deliver to them, which would fail its drain.
            self.world.waybill("subscriptions", "remove", name)
        self.world.waybill("subscriptions", "add", "books", "--to", "exec:false", "--attempts", "1")
        self.world.put([event(number, aggregate="same") for number in (4, 5)])
        self.world.waybill("relay", "--config", "routes.toml", "--order", "aggregate", "--drain",
                           "--allow-destination", "exec:false", status=3)
        dead = {"filter": {"status": "dead"}, "dry_run": True}
        for method, path, body, query, keys in [
            ("get", "event", None, {"event_no": "E5"}, ["reasons", "until", "cure", "label"]),
            ("get", "events", None, {"status": "dead"}, ["dead_for"]),
            ("get", "stats", None, {}, ["problems", "label", "rate"]),
            ("get", "destination", None, {"route": "shop"}, ["kind", "cause", "outcome", "label", "rate"]),
            ("post", "retry", dead, {}, ["deliveries"]),
            ("post", "cancel", dead, {}, ["left_out"]),
        ]:
            with self.subTest(path):
                answer = self.world.ask(method.upper(), f"/api/v1/{path}", body, "operate", **query)
                self.check(self.description.document["paths"][f"/api/v1/{path}"][method], answer, 200)
                for key in keys:
                    self.assertIn(f'"{key}":', answer.text)

    def test_each_operation_refuses_whom_it_says(self):
        for method, path, operation in self.operations():
            if operation.get("security") == []:
                continue
            other = "read" if operation["tags"][0] != "questions" else "ingest"
            with self.subTest(f"{method} {path}"):
                self.check(operation, self.world.ask(method.upper(), path, ""), 401)
                self.check(operation, self.world.ask(method.upper(), path, "", other), 403)
                if method == "get":
                    self.check(operation, self.world.ask("GET", path, None, "read", nonsense="1"), 400)


if __name__ == "__main__":
    unittest.main()
