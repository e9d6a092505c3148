"""A mock of CloudWatch, STS, IAM and the tagging API on port 21001.

Alloy calls CloudWatch with CBOR and the collector with JSON, and responses repeat the IDs of the request, so
fixed routes are not enough. Values are derived from the query, so that a different query changes the output.
"""

import json
import os
import struct
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

TIME = 1_700_000_000
RESOURCES = {
    "sqs": [
        ("arn:aws:sqs:eu-west-1:111122223333:orders", {"Stage": "live", "cost-center": "7", "aws:Owner": "tea"}),
        ("arn:aws:sqs:eu-west-1:111122223333:idle", {"Stage": "live"}),
        ("arn:aws:sqs:eu-west-1:111122223333:trials", {"Stage": "test"}),
    ],
    "ec2:instance": [("arn:aws:ec2:eu-west-1:111122223333:instance/i-1", {"Name": "web"})],
    "elasticloadbalancing:loadbalancer/app": [
        ("arn:aws:elasticloadbalancing:eu-west-1:111122223333:loadbalancer/app/front/1", {"Name": "front"})
    ],
    "elasticloadbalancing:targetgroup": [
        ("arn:aws:elasticloadbalancing:eu-west-1:111122223333:targetgroup/back/2", {"Name": "back"})
    ],
}
DIMENSIONS = {
    "AWS/SQS": [{"QueueName": name} for name in ("orders", "idle", "trials", "deleted")],
    "AWS/EC2": [{"InstanceId": "i-1"}, {"InstanceId": "i-2"}, {"InstanceType": "t3.nano"}, {}],
    "AWS/ApplicationELB": [
        {"LoadBalancer": "app/front/1"},
        {"LoadBalancer": "app/front/1", "TargetGroup": "targetgroup/back/2"},
        {"LoadBalancer": "app/front/1", "AvailabilityZone": "eu-west-1a"},
    ],
    "Shop/Tea-Room": [{"Branch": "east", "TeaKind": "green"}, {"TeaKind": "black"}, {"TeaKind": "idle"}],
}


class Time(int):
    """A timestamp, which CBOR tags."""


def encode(value):
    def head(major, length):
        return bytes([major << 5 | 26]) + length.to_bytes(4, "big")

    if isinstance(value, Time):
        return b"\xc1" + head(0, value)
    if isinstance(value, float):
        return b"\xfb" + struct.pack(">d", value)
    if isinstance(value, str):
        return head(3, len(value.encode())) + value.encode()
    if isinstance(value, list):
        return head(4, len(value)) + b"".join(map(encode, value))
    return head(5, len(value)) + b"".join(encode(key) + encode(item) for key, item in value.items())


def decode(reader):
    major, number = divmod(reader.read(1)[0], 32)
    if number >= 24:
        data = reader.read(1 << number - 24)
        if major == 7:
            return struct.unpack(">d" if number == 27 else ">f", data)[0]
        number = int.from_bytes(data, "big")
    if major == 3:
        return reader.read(number).decode()
    if major == 4:
        return [decode(reader) for _ in range(number)]
    if major == 5:
        return {decode(reader): decode(reader) for _ in range(number)}
    if major == 6:
        return decode(reader)
    return number == 21 if major == 7 else number


def values(request, metric, statistic, period):
    """Returns the newest value first. Its digits are the window in minutes, the period and a checksum."""
    dimensions = sorted((item["Name"], item["Value"]) for item in metric.get("Dimensions", []))
    if any(value == "idle" for _, value in dimensions):
        return []
    checksum = zlib.crc32(repr((metric["MetricName"], dimensions, statistic)).encode()) % 1000
    minutes = round((request["EndTime"] - request["StartTime"]) / 60)
    return [float(f"{minutes}{period:04}.{checksum:03}"), 2.0]


def page(request, token, field, items):
    """Serves two items per page."""
    start = int(request.get(token) or 0)
    return {field: items[start : start + 2]} | ({token: str(start + 2)} if start + 2 < len(items) else {})


def call(action, request):
    if action == "GetResources":
        keys = {item["Key"] for item in request.get("TagFilters") or []}
        resources = [
            {"ResourceARN": arn, "Tags": [{"Key": key, "Value": value} for key, value in tags.items()]}
            for kind in request["ResourceTypeFilters"]
            for arn, tags in RESOURCES.get(kind, [])
            if keys <= tags.keys()
        ]
        return page(request, "PaginationToken", "ResourceTagMappingList", resources)
    if action == "ListMetrics":
        metrics = [
            {key: request[key] for key in ("Namespace", "MetricName")}
            | {"Dimensions": [{"Name": name, "Value": value} for name, value in dimensions.items()]}
            for dimensions in DIMENSIONS.get(request["Namespace"], [])
            if not (request.get("RecentlyActive") and "idle" in dimensions.values())
        ]
        return page(request, "NextToken", "Metrics", metrics)
    if action == "GetMetricData":
        results = []
        for query in request["MetricDataQueries"]:
            stat = query["MetricStat"]
            found = values(request, stat["Metric"], stat["Stat"], stat["Period"])
            times = [Time(TIME - 60 * index) for index in range(len(found))]
            results.append({"Id": query["Id"], "StatusCode": "Complete", "Values": found, "Timestamps": times})
        return {"MetricDataResults": results}
    points = [{"Timestamp": Time(TIME)}, {"Timestamp": Time(TIME - 60)}]
    for statistic in (request.get("Statistics") or []) + (request.get("ExtendedStatistics") or []):
        for point, value in zip(points, values(request, request, statistic, request["Period"])):
            (point.setdefault("ExtendedStatistics", {}) if statistic[0] == "p" else point)[statistic] = value
    return {"Label": request["MetricName"], "Datapoints": [point for point in points[::-1] if len(point) > 1]}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        length = int(self.headers["Content-Length"])
        if "/operation/" in self.path:
            headers = {"Content-Type": "application/cbor", "smithy-protocol": "rpc-v2-cbor"}
            body = encode(call(self.path.rsplit("/", 1)[1], decode(self.rfile)))
        elif target := self.headers["X-Amz-Target"]:
            headers = {"Content-Type": self.headers["Content-Type"]}
            body = json.dumps(call(target.split(".")[1], json.loads(self.rfile.read(length)))).encode()
        else:
            headers, body = {"Content-Type": "text/xml"}, self.identity(self.rfile.read(length).decode())
        self.send_response(200)
        for name, value in (headers | {"Content-Length": len(body)}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def identity(self, form):
        """An assumed role belongs to another account."""
        account = "444455556666" if "Credential=assumed/" in self.headers["Authorization"] else "111122223333"
        results = {
            "GetCallerIdentity": f"<Account>{account}</Account>",
            "ListAccountAliases": f"<AccountAliases><member>shop-{account[0]}</member></AccountAliases>",
            "AssumeRole": "<Credentials><AccessKeyId>assumed</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
            "<SessionToken>t</SessionToken><Expiration>2200-01-01T00:00:00Z</Expiration></Credentials>",
        }
        action = next(action for action in results if f"Action={action}" in form)
        return f"<{action}Response><{action}Result>{results[action]}</{action}Result></{action}Response>".encode()


ThreadingHTTPServer.request_queue_size = 128
server = ThreadingHTTPServer((os.environ["HOST"], 21001), Handler)
open("ready", "w").close()
server.serve_forever()
