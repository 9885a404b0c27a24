# SPDX-License-Identifier: Apache-2.0
"""Appends to one stream, reads it and follows it over HTTP (docs/use/http.md)."""

import http.client
import json
import urllib.parse

from lib.harness import connect, wait_for


def json_lines(pairs):
    return "".join(json.dumps({"key": key, "text": text}) + "\n" for key, text in pairs).encode()


class Stream:
    """Creates the stream if `segments` is given. Its policy allows merges, so start the server with --scaling off."""

    def __init__(self, rest, name, segments=None, scope="shop"):
        self.rest, self.names = rest, {"scope": scope, "stream": name}
        self.path = f"/api/v1/streams/{scope}/{name}"
        if segments:
            # On a busy machine, the first check of a password can outlast the request.
            wait_for(lambda: rest.ask("createScope", {"scopeName": scope}).status != 503, f"the scope {scope}")
            policy = {
                "type": "BY_RATE_IN_EVENTS_PER_SEC",
                "targetRate": 1000,
                "scaleFactor": 2,
                "minSegments": segments,
            }
            rest("createStream", {"streamName": name, "scalingPolicy": policy}, scope=scope)
            self("updateStream", {"scalingPolicy": policy | {"minSegments": 1}})

    def __call__(self, operation, body=None, status=None, **query):
        return self.rest(operation, body, status, **self.names, **query)

    def append(self, body, status=200, **query):
        return self("appendEvents", body, status, **query)

    def writer(self):
        return self("createWriter", b"")["writer"]

    def page(self, start="head", status=200, **query):
        return self("readPage", None, status, **{"from": start}, **query)

    def events(self, start="head", **query):
        """Reads pages up to the tail."""
        events = []
        while True:
            page = self.page(start, **query)
            events += page["events"]
            start = page["position"]
            if page["at_tail"]:
                return events

    def texts(self, start="head", **query):
        return [event["text"] for event in self.events(start, **query)]

    def segments(self):
        return self("describeStream")["segments"]

    def scale(self, count, first=0, last=None):
        """Replaces a slice of the current segments with `count` new ones."""
        old = self.segments()[first:last]
        low, high = old[0]["min_key"], old[-1]["max_key"]
        bounds = [low, *(low + (high - low) * i / count for i in range(1, count)), high]
        ranges = [bounds[i : i + 2] for i in range(count)]
        self("scaleStream", {"seal": [segment["id"] for segment in old], "ranges": ranges})

    def seal(self):
        self("updateStreamState", {"streamState": "SEALED"})

    def follow(self, headers=None, **query):
        return Follower(self.rest, f"{self.path}/follow?{urllib.parse.urlencode(query)}", headers or {})


class Follower:
    """Has read the head of the response, and nothing more until asked."""

    def __init__(self, rest, target, headers):
        self.socket = connect(rest.address, rest.tls)
        lines = "".join(f"{name}: {value}\r\n" for name, value in (rest.headers | headers).items())
        self.socket.sendall(f"GET {target} HTTP/1.1\r\nConnection: close\r\n{lines}\r\n".encode())
        self.file = http.client.HTTPResponse(self.socket)
        self.file.begin()
        self.status = self.file.status

    def fields(self):
        lines = iter(lambda: self.file.readline().decode().rstrip("\r\n"), "")
        return dict(line.split(": ", 1) for line in lines)

    def next(self):
        """Returns the type, the id and the data of the next message, or None at the end of the response."""
        fields = self.fields()
        return (fields.get("event"), fields.get("id"), json.loads(fields["data"])) if fields else None

    def event(self):
        """Returns the data of the next message that is not a mere position, and remembers its id."""
        kind, self.id, data = self.next()
        assert kind in (None, "position"), (kind, data)
        return self.event() if kind else data

    def close(self):
        self.file.close()
        self.socket.close()
