# SPDX-License-Identifier: Apache-2.0
"""Seeded events that compress about as well as real ones. The clicks have the form of those of `millrace bench`."""

import functools
import itertools
import json
import random
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

CLICK_BYTES = 410
TYPES = ("view", "view", "view", "click", "click", "scroll", "search", "add_to_cart")
SECTIONS = ("books", "garden", "kitchen", "music", "shoes", "sports", "tools", "toys")
COUNTRIES = ("US", "US", "US", "DE", "GB", "FR", "IN", "BR", "JP", "CA")
REFERRERS = ("https://search.example.com/", "https://shop.example.com/", "", "https://news.example.org/today")
AGENTS = (
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0 Safari/537.36",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Mobile/15E148",
    "Mozilla/5.0 (X11; Linux x86_64; rv:127.0) Gecko/20100101 Firefox/127.0",
)


def click_fields() -> Iterator[dict[str, Any]]:
    chance, time_ms = random.Random(1), 1_750_000_000_000
    while True:
        time_ms += chance.randrange(4)
        yield {
            "id": str(uuid.UUID(int=chance.getrandbits(128))),
            "time": time_ms,
            "type": chance.choice(TYPES),
            "user": chance.randrange(100_000),
            "session": str(uuid.UUID(int=chance.getrandbits(128))),
            "url": f"https://shop.example.com/{chance.choice(SECTIONS)}/products/{chance.randrange(1000)}",
            "ip": ".".join(map(str, chance.randbytes(4))),
            "duration_ms": chance.randrange(30_000),
            "country": chance.choice(COUNTRIES),
            "referrer": chance.choice(REFERRERS),
            "agent": chance.choice(AGENTS),
        }


def json_clicks() -> Iterator[bytes]:
    return (json.dumps(fields).encode() for fields in click_fields())


@functools.cache
def short_clicks(count: int = 2**17) -> list[bytes]:
    """Clicks of 100 bytes, which have only their first fields."""
    heads = (dict(itertools.islice(fields.items(), 3)) for fields in itertools.islice(click_fields(), count))
    return [json.dumps(head, separators=(",", ":"))[:-1].ljust(99).encode() + b"}" for head in heads]


def log_lines() -> Iterator[bytes]:
    """The clicks as a web server logs them."""
    chance = random.Random(2)
    for click in click_fields():
        when = time.strftime("%d/%b/%Y:%H:%M:%S +0000", time.gmtime(click["time"] // 1000))
        request = f"GET {click['url'].removeprefix('https://shop.example.com')} HTTP/1.1"
        reply = f"{chance.choice((200,) * 8 + (304, 404))} {chance.randrange(200, 50_000)}"
        yield f'{click["ip"]} - - [{when}] "{request}" {reply} "{click["referrer"]}" "{click["agent"]}"'.encode()


def avro_value(value: int | str) -> bytes:
    """Encodes a string, or a long that is not negative."""
    if isinstance(value, str):
        return avro_value(len(value)) + value.encode()
    rest, encoded = value << 1, bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def avro_clicks() -> Iterator[bytes]:
    """Each begins with the id of its schema, as a registry's serializer writes it."""
    return (b"\0\0\0\0\1" + b"".join(map(avro_value, fields.values())) for fields in click_fields())


def random_bytes() -> Iterator[bytes]:
    return map(random.Random(3).randbytes, itertools.repeat(CLICK_BYTES))


KINDS: dict[str, Callable[[], Iterator[bytes]]] = {
    "JSON": json_clicks,
    "log lines": log_lines,
    "Avro": avro_clicks,
    "random bytes": random_bytes,
}
