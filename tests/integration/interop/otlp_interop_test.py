"""--otlp against a receiver that reads each request by the official schema, and takes no unknown field."""

import base64
import json
import os
import re
import ssl
import subprocess
import threading
import unittest
import urllib.request

from google.protobuf import json_format
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from tests.integration.interop.world import WAYBILL, Receiver, Reply, World, event, eventually, new_certificate, stop

TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
TRACEPARENT = f"00-{TRACE}-{PARENT}-01"
PATIENT = {"OTEL_EXPORTER_OTLP_TIMEOUT": "600000"}


def as_protobuf(member):
    """OTLP has ids in hexadecimal, where Protobuf's JSON has Base64."""
    for key, digits in (("traceId", 32), ("spanId", 16), ("parentSpanId", 16)):
        if key in member:
            assert len(member[key]) == digits and int(member[key], 16) != 0, member
            member[key] = base64.b64encode(bytes.fromhex(member[key])).decode()
    return member


def attributes(thing):
    return {one.key: getattr(one.value, one.value.WhichOneof("value")) for one in thing.attributes}


class Collector(Receiver):
    def __init__(self):
        self.answers, self.may_answer = [], threading.Event()
        self.may_answer.set()
        super().__init__(self.answer)

    def answer(self, _):
        self.may_answer.wait()
        return self.answers.pop(0) if self.answers else Reply(200, '{"partialSuccess":{}}')

    def messages(self, wanted, kind):
        for request in self.requests:
            assert request.headers["Content-Type"] == "application/json"
            if request.path == wanted:
                yield json_format.ParseDict(json.loads(request.body, object_hook=as_protobuf), kind())

    def spans(self):
        return [span for message in self.messages("/v1/traces", ExportTraceServiceRequest)
                for span in message.resource_spans[0].scope_spans[0].spans]

    def by_event(self):
        spans = {}
        for span in self.spans():
            spans.setdefault(attributes(span)["messaging.message.id"], []).append(span)
        return spans

    def metrics(self):
        """The latest of each."""
        return {metric.name: metric for message in self.messages("/v1/metrics", ExportMetricsServiceRequest)
                for metric in message.resource_metrics[0].scope_metrics[0].metrics}

    def close(self):
        self.may_answer.set()
        super().close()


class Export(unittest.TestCase):
    def setUp(self):
        self.world, self.receiver = World(), Collector()
        self.addCleanup(self.receiver.close)
        self.addCleanup(self.world.close)
        self.environment = {"WAYBILL_OTLP": self.receiver.url, **PATIENT}
        self.log = self.world.folder / "log"

    def put(self, *events, **more):
        return self.world.waybill("put", stdin="\n".join(map(json.dumps, events)), **{**self.environment, **more})

    def drain(self, to="stdout:", **more):
        return self.world.waybill("relay", "--drain", "--to", to, **{**self.environment, **more})

    def start(self, *words, **more):
        with self.log.open("w") as log:
            return self.world.start(WAYBILL, *words, "--store", "sqlite:events.db", stdout=subprocess.DEVNULL,
                                    stderr=log, env={**os.environ, **self.environment, **more})

    def test_append_claim_and_delivery_are_children_of_the_producers_span(self):
        number = 'E"\\订单'
        self.put(event(1, event_no=number, event_headers={"traceparent": TRACEPARENT, "tracestate": "shop=1"}))
        self.assertEqual(json.loads(self.drain().stdout)["traceparent"], TRACEPARENT)
        spans = self.receiver.by_event()[number]
        self.assertEqual([span.name for span in spans], ["append order.paid", "claim order.paid", "deliver order.paid"])
        self.assertEqual({(s.trace_id.hex(), s.parent_span_id.hex(), s.trace_state, s.status.code) for s in spans},
                         {(TRACE, PARENT, "shop=1", 0)})
        self.assertEqual(len({span.span_id for span in spans}), 3)
        starts = [span.start_time_unix_nano for span in spans]
        self.assertEqual(starts, sorted(starts))
        self.assertAlmostEqual(starts[0] / 1e9, self.world.folder.stat().st_mtime, delta=600)
        self.assertTrue(all(span.end_time_unix_nano > span.start_time_unix_nano for span in spans))

    def test_an_event_with_a_missing_or_invalid_traceparent_gets_its_own_trace_and_a_valid_one_is_kept(self):
        bad = [TRACEPARENT.upper(), TRACEPARENT + "-more", "ff" + TRACEPARENT[2:], TRACEPARENT[:-1], 7,
               TRACEPARENT.replace(TRACE, "0" * 32), TRACEPARENT.replace(PARENT, "0" * 16)]
        self.put(*(event(at, event_headers={"traceparent": text}) for at, text in enumerate(bad)), event("none"),
                 event("id", trace_id=TRACE), event("whole", trace_id=TRACEPARENT),
                 event("later", event_headers={"traceparent": f"01-{TRACE}-{PARENT}-03-more"}),
                 event("unsampled", event_headers={"traceparent": TRACEPARENT[:-1] + "0"}))
        self.drain()
        found = {}
        for number, spans in self.receiver.by_event().items():
            (found[number],) = {(span.trace_id.hex(), span.parent_span_id.hex()) for span in spans}
        self.assertEqual([found.pop(f"E{name}") for name in ("id", "whole", "later")],
                         [(TRACE, ""), (TRACE, PARENT), (TRACE, PARENT)])
        self.assertNotIn("Eunsampled", found)
        self.assertEqual(len({trace for trace, parent in found.values() if trace != TRACE and not parent}), 8)

    def test_ratio_sampling_keeps_or_drops_whole_traces(self):
        self.environment.update(OTEL_TRACES_SAMPLER="traceidratio", OTEL_TRACES_SAMPLER_ARG="0.25")
        self.put(*map(event, range(300)))
        self.drain()
        spans = self.receiver.by_event()
        self.assertAlmostEqual(len(spans), 75, delta=45)  # six standard deviations
        self.assertEqual(set(map(len, spans.values())), {3})

    def test_failures_are_errors_with_a_reason_and_without_secrets_or_payloads(self):
        hook = self.enterContext(Receiver(lambda _: 422))
        self.put(event(1, event_payload="private"))
        self.put(event(1), status=3)
        self.put(event(2), store="sqlite:events.db?max_events=1", status=None)
        self.drain(f"http://me:hunter2@127.0.0.1:{hook.port}/?reject_on=422", status=3)
        errors = {attributes(span)["error.type"]: span for span in self.receiver.spans() if span.status.code == 2}
        self.assertEqual(set(errors), {"conflict", "full", "rejected"})
        self.assertIn("422", errors["rejected"].status.message)
        self.assertEqual(attributes(errors["rejected"])["waybill.attempt"], 1)
        self.assertNotRegex(b"".join(one.body for one in self.receiver.requests), b"hunter2|private")

    def test_metrics_count_what_was_delivered(self):
        old = {"create_time": "2020-01-01T00:00:00Z"}
        self.world.put([event(1), event(2, **old), event(3, **old)])
        self.drain(OTEL_TRACES_EXPORTER="none")
        metrics = self.receiver.metrics()
        delivered = metrics["waybill_events_delivered_total"].sum
        self.assertEqual([(attributes(point)["event_type"], point.as_double) for point in delivered.data_points],
                         [("ORDER_PAID", 3)])
        (ages,) = metrics["waybill_event_age_at_delivery_seconds"].histogram.data_points
        self.assertEqual((ages.count, sum(ages.bucket_counts), ages.bucket_counts[-1]), (3, 3, 2))
        self.assertEqual(len(ages.bucket_counts), len(ages.explicit_bounds) + 1)
        self.assertEqual(self.receiver.spans(), [])

    def test_serve_exports_spans_and_metrics_while_running_as_configured_by_otel_variables(self):
        server = self.start("serve", "--listen", "0", "--otlp", "env", OTEL_SERVICE_NAME="shop",
                            OTEL_EXPORTER_OTLP_ENDPOINT=self.receiver.url + "/", OTEL_RESOURCE_ATTRIBUTES="zone=a%2Cb",
                            OTEL_EXPORTER_OTLP_HEADERS="a=b, Authorization=Basic%20a2V5==",
                            OTEL_BSP_SCHEDULE_DELAY="50", OTEL_METRIC_EXPORT_INTERVAL="300")
        eventually(lambda: "listening on" in self.log.read_text())
        url = re.findall(r"listening on (\S+)", self.log.read_text())[0] + "/api/v1/events"
        body = json.dumps(event(1, trace_id=TRACE)).encode()
        urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": "application/json"})).close()
        eventually(lambda: self.receiver.spans() and "waybill_backlog_events" in self.receiver.metrics())
        self.assertEqual(stop(server), 0)
        (message,) = self.receiver.messages("/v1/traces", ExportTraceServiceRequest)
        resource = attributes(message.resource_spans[0].resource)
        self.assertEqual((resource["service.name"], resource["zone"]), ("shop", "a,b"))
        self.assertEqual({one.headers["Authorization"] for one in self.receiver.requests}, {"Basic a2V5=="})

    def test_delivery_goes_on_while_the_collector_hangs_and_each_span_is_sent_or_counted(self):
        self.receiver.may_answer.clear()
        self.world.put(map(event, range(300)))
        relay = self.start("relay", "--to", "stdout:", OTEL_BSP_MAX_QUEUE_SIZE="20")
        eventually(lambda: self.receiver.requests and self.world.stats()["by_status"]["succeeded"] == 300)
        self.receiver.may_answer.set()
        self.assertEqual(stop(relay), 0)
        dropped = self.receiver.metrics()["waybill_spans_dropped_total"].sum.data_points[0].as_double
        self.assertGreaterEqual(dropped, 560)
        self.assertEqual(dropped + len(self.receiver.spans()), 600)

    def test_a_command_succeeds_even_if_the_collector_never_answers(self):
        self.receiver.may_answer.clear()
        self.assertIn("spans dropped: 1;", self.put(event(1), OTEL_EXPORTER_OTLP_TIMEOUT="").stderr)

    def test_an_export_is_retried_after_a_503_from_the_collector_but_not_after_a_400(self):
        self.receiver.answers = [503, 400]
        relay = self.start("relay", "--to", "stdout:", OTEL_BSP_SCHEDULE_DELAY="50", OTEL_METRICS_EXPORTER="none")
        self.world.put([event(1)])
        eventually(lambda: not self.receiver.answers)
        self.world.put([event(2)])
        eventually(lambda: "works again" in self.log.read_text())
        self.assertEqual(stop(relay), 0)
        bodies = [one.body for one in self.receiver.requests]
        self.assertEqual(bodies.count(bodies[0]), 2)
        self.assertEqual(self.log.read_text().count("fails: HTTP"), 1)
        self.receiver.answers = [Reply(200, '{"partialSuccess":{"rejectedSpans":"1","errorMessage":"too old"}}')]
        self.assertIn("too old", self.put(event(3)).stderr)

    def test_nothing_is_exported_when_otlp_is_off_or_its_url_is_invalid(self):
        self.environment["OTEL_EXPORTER_OTLP_ENDPOINT"] = self.receiver.url
        self.put(event(1), WAYBILL_OTLP="")
        self.put(event(2), OTEL_SDK_DISABLED="true")
        for bad in ({"WAYBILL_OTLP": self.receiver.url[7:]}, {"WAYBILL_OTLP": self.receiver.url + "/v1/traces"}):
            self.drain(WAYBILL_CHECK="true", status=2, **bad)
        self.assertEqual(self.receiver.requests, [])

    def test_an_unreadable_ca_file_fails_the_export_instead_of_falling_back_to_the_system_cas(self):
        certificate, key = new_certificate(self.world.folder, "localhost")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        collector = self.enterContext(Receiver(tls=tls))
        self.environment["WAYBILL_OTLP"] = f"https://localhost:{collector.port}"
        said = self.put(event(1), OTEL_EXPORTER_OTLP_CERTIFICATE="gone.pem", OTEL_EXPORTER_OTLP_TIMEOUT="2000").stderr
        self.assertIn("can't read 'gone.pem', so the export will fail", said)
        self.assertIn("Problem with the SSL CA cert", said)  # The system's authorities would give another error.
        self.assertEqual(collector.requests, [])
        self.put(event(2), OTEL_EXPORTER_OTLP_CERTIFICATE=str(certificate))
        self.assertEqual(len(collector.requests), 1)

    def test_an_invalid_otel_variable_logs_one_warning_and_falls_back_to_its_default(self):
        invalid = {"EXPORTER_OTLP_PROTOCOL": "grpc", "TRACES_SAMPLER": "xray", "BSP_MAX_QUEUE_SIZE": "nan",
                   "EXPORTER_OTLP_HEADERS": "key=hunter2%0D%0Aa:b", "RESOURCE_ATTRIBUTES": "a", "SDK_DISABLED": "1",
                   "EXPORTER_OTLP_CERTIFICATE": "gone.pem", "BSP_SCHEDULE_DELAY": "5s", "TRACES_EXPORTER": "zipkin",
                   "METRIC_EXPORT_INTERVAL": "-1", "EXPORTER_OTLP_METRICS_ENDPOINT": "collector"}
        said = self.put(event(1), WAYBILL_OTLP="env", OTEL_EXPORTER_OTLP_ENDPOINT=self.receiver.url,
                        **{f"OTEL_{name}": value for name, value in invalid.items()}).stderr
        self.assertEqual(sorted(re.findall(r"warning OTEL_(\w+) is ignored", said)), sorted(invalid))
        self.assertNotIn("hunter2", said)
        self.assertEqual(len(self.receiver.requests), 1)
        valid = {"OTEL_EXPORTER_OTLP_TIMEOUT": "0", "OTEL_TRACES_SAMPLER": "ALWAYS_OFF"}
        self.assertNotIn("warning", self.put(event(2), **valid).stderr)
        self.assertEqual(len(self.receiver.requests), 1)


if __name__ == "__main__":
    unittest.main()
