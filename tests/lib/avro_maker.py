# SPDX-License-Identifier: Apache-2.0
"""Makes Avro schemas, changed copies of them, and values, by seed."""

import copy
import datetime
import decimal
import itertools
import math
import random

from lib.schemas import record

PRIMITIVES = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
# Plain JSON cannot tell the types of one group apart, so a union gets at most one of each.
GROUPS = (("null",), ("boolean", "int", "long", "float", "double"), ("bytes", "string", "enum", "fixed"))
GROUPS += (("array",), ("map", "record"))
LOGICAL = (
    {"type": "int", "logicalType": "date"},
    {"type": "long", "logicalType": "time-micros"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "bytes", "logicalType": "decimal", "precision": 25, "scale": 3},
)
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)


def kind_of(schema):
    return "union" if isinstance(schema, list) else schema if isinstance(schema, str) else schema["type"]


class Maker(random.Random):
    def __init__(self, seed):
        super().__init__(seed)
        self.names = (f"n{number}" for number in itertools.count())

    def schema(self, depth, kind=None):
        kind = kind or self.choice(("record", "record", "union", "array", "map", "leaf") if depth > 0 else ("leaf",))
        if kind == "leaf":
            kind = self.choice((*PRIMITIVES, "enum", "fixed"))
        if kind == "union":
            return [self.schema(depth - 1, self.choice(group)) for group in self.sample(GROUPS, self.randint(1, 3))]
        if kind in ("array", "map"):
            return {"type": kind, "items" if kind == "array" else "values": self.schema(depth - 1)}
        if kind in PRIMITIVES:
            return kind
        named = {"type": kind, "name": next(self.names), "namespace": self.choice(("a", "a.b"))}
        if kind == "record":
            return named | {"fields": [self.field(depth - 1) for _ in range(self.randint(1, 3))]}
        return named | ({"size": self.randint(1, 5)} if kind == "fixed" else {"symbols": ["A", "B", "C"]})

    def field(self, depth):
        if self.random() < 0.3:
            kind, default = self.choice((("long", -7), ("string", "é"), (["null", "int"], None), ("boolean", True)))
            return {"name": next(self.names), "type": kind, "default": default}
        return {"name": next(self.names), "type": self.schema(depth)}

    def changed(self, schema):
        """Returns a copy with one change at some depth."""
        schema, kind, deeper = copy.deepcopy(schema), kind_of(schema), self.random() < 0.6
        if kind == "union":
            rest = [group for group in GROUPS if not any(kind_of(branch) in group for branch in schema)]
            at = self.randrange(len(schema))
            if deeper and kind_of(schema[at]) in ("record", "array", "map"):
                inner = self.changed(schema[at])
                schema[at] = inner if kind_of(inner) == kind_of(schema[at]) else schema[at]
            elif rest and self.random() < 0.6:
                schema.insert(at, self.schema(0, self.choice(self.choice(rest))))
            else:
                return schema[at] if len(schema) == 1 else schema[:at] + schema[at + 1 :]
        elif self.random() < 0.1:
            return ["null", schema] if kind != "null" else "int"
        elif kind in PRIMITIVES:
            return self.choice(
                self.choice((PRIMITIVES, *(group for group in (GROUPS[1], PRIMITIVES[6:]) if kind in group)))
            )
        elif kind in ("array", "map"):
            key = "items" if kind == "array" else "values"
            schema[key] = self.changed(schema[key])
        elif kind == "record" and deeper and schema["fields"]:
            field = self.choice(schema["fields"])
            field.pop("default", None)
            field["type"] = self.changed(field["type"])
        elif self.random() < 0.2:
            aliases = self.choice(([], [f"{schema['namespace']}.{schema['name']}"]))
            schema |= {"name": next(self.names), "aliases": aliases}
        elif kind == "record":
            self.shuffle(schema["fields"])
            dropped = [schema["fields"].pop()] if schema["fields"] and self.random() < 0.6 else []
            renamed = [one | {"name": next(self.names), "aliases": [one["name"]]} for one in dropped]
            schema["fields"] += self.choice(([], [self.field(0)], renamed))
        elif kind == "enum":
            schema["symbols"] = self.sample("ABCD", self.randint(2, 4))
            schema.pop("default", None)
            if self.random() < 0.4:
                schema["default"] = schema["symbols"][0]
        else:
            schema["size"] += 1
        return schema

    def value(self, schema):
        kind, count = kind_of(schema), self.choice((0, 1, 1, 3))
        if kind == "union":
            return self.value(self.choice(schema))
        if isinstance(schema, dict) and "logicalType" in schema:
            time = EPOCH + datetime.timedelta(microseconds=self.randint(-(6 * 10**16), 25 * 10**16))
            number = decimal.Decimal(self.integer(80)).scaleb(-3)
            return {"date": time.date(), "time-micros": time.time(), "decimal": number}.get(schema["logicalType"], time)
        return {
            "null": lambda: None,
            "boolean": lambda: self.random() < 0.5,
            "int": lambda: self.integer(31),
            "long": lambda: self.integer(63),
            "float": lambda: self.randint(-999, 999) / 8,
            "double": lambda: math.ldexp(self.uniform(-1, 1), self.randint(-1000, 1000)),
            "bytes": lambda: self.randbytes(count * 25),
            "string": self.text,
            "fixed": lambda: self.randbytes(schema["size"]),
            "enum": lambda: self.choice(schema["symbols"]),
            "array": lambda: [self.value(schema["items"]) for _ in range(count)],
            "map": lambda: {self.text(): self.value(schema["values"]) for _ in range(count)},
            "record": lambda: {field["name"]: self.value(field["type"]) for field in schema["fields"]},
        }[kind]()

    def integer(self, bits):
        limit = 1 << self.choice((bits, self.randint(0, bits)))
        return self.choice((-limit, limit - 1, self.randrange(-limit, limit)))

    def text(self):
        return "".join(self.choices('a "\\\n\0\x1f\x7fé€\U0001f600', k=self.randint(0, 4)))


def row_of(schemas):
    return record(*((f"f{number}", schema) for number, schema in enumerate(schemas)), name="Row")
