# SPDX-License-Identifier: Apache-2.0
"""Compares our Protobuf with protoc and Protobuf's Python and Java libraries, by seed."""

import base64
import importlib
import itertools
import math
import pkgutil
import random
import struct
import subprocess
import unittest
from pathlib import Path

import google.type
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

from lib import ROOT, SCALE
from lib.http_events import Stream
from lib.schemas import SchemaTest, body_of, header_of

from local_cluster.maven import libraries

KEYS = [kind + bits for kind in ("int", "uint", "sint", "fixed", "sfixed") for bits in ("32", "64")] + [
    "bool",
    "string",
]
SCALARS = [*KEYS, "float", "double", "bytes"]
WELL_KNOWN = {
    "any": ["Any"],
    "duration": ["Duration"],
    "empty": ["Empty"],
    "field_mask": ["FieldMask"],
    "struct": ["Struct", "Value", "ListValue"],
    "timestamp": ["Timestamp"],
    "wrappers": ["Int64Value", "BytesValue", "DoubleValue"],
}
TEXTS = ("", "a", "fields", 'Zoë "😀"\n', "null")
ODD = """
syntax = "proto2";
import "google/protobuf/struct.proto";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message M {
  optional int32 a = 1 [default = 7];
  optional string s = 2 [default = "x"];
  optional E e = 3 [default = B];
  repeated E es = 4 [packed = true];
  map<int32, E> by_id = 5;
  optional double real = 6 [default = nan];
  optional float short = 7;
  oneof o { int32 one = 8 [default = 1]; google.protobuf.NullValue none = 9; }
  optional google.protobuf.Int64Value wrapped = 10;
  optional google.protobuf.Value value = 11;
  optional google.protobuf.Timestamp time = 12;
  optional M inner = 13;
  extensions 14;
}
extend M { optional int32 more = 14 [default = 3]; }
enum E { Z = 0; A = 1; B = 2; }
"""
ODD_EVENTS = (
    "",
    "0807 120178 1802 4001 7003",  # the defaults, but set
    "0800 1200 4800 5200 5a00 6200 6a00 7000",  # zeros and empty messages
    "1809 2203010902 2a0408011009 2a0408021002",  # numbers that the enum lacks
    "31000000000000f87f 3d00000080",  # NaN and -0.0
    "310000000000000080 3d01000000",
    "5a020800 520a08ffffffffffffffff7f",  # null in a Value; the largest integer
    "5a0911000000000000f87f",
    "7801 6a037a0178 5203980101 6203980101 5a03980101",  # unknown fields, also in well-known types
)
Field = descriptor_pb2.FieldDescriptorProto


class Maker(random.Random):
    def file(self, package):
        self.proto3 = self.random() < 0.7
        self.names = (f"N{number}" for number in itertools.count())
        self.types = ["M", "E", *(f"google.protobuf.{name}" for names in WELL_KNOWN.values() for name in names)]
        imports = "".join(f'import "google/protobuf/{name}.proto";\n' for name in WELL_KNOWN)
        head = f'syntax = "proto{3 if self.proto3 else 2}";\npackage {package};\n{imports}'
        return head + "enum E { Z = 0; A = -1; B = 7; }\n" + self.message("M", 2)

    def message(self, name, depth):
        numbers = iter(self.sample(range(1, 3000), 60))
        plain = "" if self.proto3 else "optional "

        def field(shape):
            kind, number = self.choice(self.choice((SCALARS, self.types))), next(numbers)
            option = f' [json_name = "@{number}"]' if self.random() < 0.1 else ""
            return f"{shape.format(kind)} my_field_{number} = {number}{option};\n"

        def part():
            shapes = (plain + "{}", "optional {}", "repeated {}", f"map<{self.choice(KEYS)}, {{}}>")
            luck = self.random()
            if luck < 0.1 and depth > 0:
                return self.message(next(self.names), depth - 1)
            if luck < 0.2:
                return f"oneof o{next(self.names)} {{ {field('{}')} {field('{}')} }}\n"
            return field(self.choice(shapes))

        return f"message {name} {{\n{''.join(part() for _ in range(8 * depth + 2))}}}\n"

    def scalar(self, field):
        kind = Field.Type.Name(field.type)
        if field.enum_type:
            return self.choice(field.enum_type.values).number
        if kind.endswith(("32", "64")):
            bits = int(kind[-2:])
            low = 0 if kind.startswith(("TYPE_U", "TYPE_F")) else -(2 ** (bits - 1))
            return self.choice((0, 1, low, low + 2**bits - 1, low + self.getrandbits(bits)))
        real = self.choice((0.0, -0.0, 1.5, math.inf, -math.inf, self.uniform(-1, 1) * 10.0 ** self.randint(-30, 30)))
        return {
            "TYPE_BOOL": self.random() < 0.5,
            "TYPE_STRING": self.choice(TEXTS),
            "TYPE_BYTES": self.randbytes(self.randint(0, 5)),
        }.get(kind, real)

    def untyped(self, depth):
        if depth == 0 or self.random() < 0.5:
            return self.choice((None, True, 0, -2.5, 1e100, *TEXTS))
        items = [self.untyped(depth - 1) for _ in range(self.randint(0, 2))]
        return self.choice((items, dict(zip("ab", items, strict=False))))

    def fill_well_known(self, message, root, depth):
        name = message.DESCRIPTOR.name
        nanos = self.choice((0, 5_000_000, 7000, self.randrange(10**9)))
        if name == "Timestamp":
            message.seconds, message.nanos = self.randint(-62_135_596_800, 253_402_300_799), nanos
        elif name == "Duration":
            sign = self.choice((1, -1))
            message.seconds, message.nanos = sign * self.choice((0, 90, 315_576_000_000)), sign * nanos
        elif name == "FieldMask":
            message.paths.extend(self.sample(("a", "b_c", "d.e_f"), self.randint(0, 2)))
        elif name == "Any":
            other = root.file.pool.FindMessageTypeByName(self.choice(self.types[2:]))
            packed = message_factory.GetMessageClass(self.choice((root, other)) if depth > 0 else root)()
            message.Pack(self.fill(packed, root, depth - 1))
        elif name in WELL_KNOWN["struct"]:
            value = self.untyped(2)
            json_format.ParseDict({"Struct": {"k": value}, "ListValue": [value], "Value": value}[name], message)
        elif name != "Empty":
            message.value = self.scalar(message.DESCRIPTOR.fields[0])

    def fill(self, message, root, depth):
        if message.DESCRIPTOR.full_name.startswith("google.protobuf."):
            self.fill_well_known(message, root, depth)
            return message
        for field in message.DESCRIPTOR.fields if depth > 0 else ():
            held, inner = getattr(message, field.name), field.message_type
            for _ in range(self.choice((0, 1, 2) if field.is_repeated else (0, 1))):
                if inner and inner.GetOptions().map_entry:
                    key, value = inner.fields
                    if value.message_type:
                        self.fill(self.emptied(held[self.scalar(key)]), root, depth - 1)
                    else:
                        held[self.scalar(key)] = self.scalar(value)
                elif inner:
                    self.fill(held.add() if field.is_repeated else self.emptied(held), root, depth - 1)
                elif field.is_repeated:
                    held.append(self.scalar(field))
                else:
                    setattr(message, field.name, self.scalar(field))
        return message

    @staticmethod
    def emptied(message):
        message.Clear()
        message.SetInParent()
        return message


def encoded(file):
    return base64.b64encode(file.SerializeToString()).decode()


class OracleTest(SchemaTest):
    def compile(self, seeds):
        """Returns each seed's maker, text and descriptor, and the set of all descriptors."""
        makers = {seed: Maker(seed) for seed in seeds}
        texts = {seed: maker.file(f"p{seed}") for seed, maker in makers.items()}
        for seed, text in texts.items():
            Path(self.path(f"{seed}.proto")).write_text(text)
        command = ["protoc", "--include_imports", "-o", "set", *(f"{seed}.proto" for seed in seeds)]
        subprocess.run(command, cwd=self.directory, check=True, capture_output=True)
        files = descriptor_pb2.FileDescriptorSet.FromString(Path(self.path("set")).read_bytes())
        named = {file.name: file for file in files.file}
        return [(seed, makers[seed], texts[seed], named[f"{seed}.proto"]) for seed in seeds], files

    def post(self, call, schema, subject):
        return self.rest(call, body_of(schema, schemaType="PROTOBUF"), scope="s", subject=subject)["id"]

    def fresh_stream(self, name, text):
        self.lines("stream", "create", f"s/{name}", "--segments", "1")
        return f"s/{name}", header_of(self.post("registerSchema", text, f"{name}-value")) + b"\0"

    def test_values_agree_with_pythons_library(self):
        cases, files = self.compile(range(1, 12 * SCALE + 1))
        pool = descriptor_pool.DescriptorPool()
        for file in files.file:
            pool.Add(file)
        for seed, maker, text, _ in cases:
            with self.subTest(seed=seed):
                root = pool.FindMessageTypeByName(f"p{seed}.M")
                kind = message_factory.GetMessageClass(root)
                messages = [maker.fill(kind(), root, 2) for _ in range(10)]
                values = [json_format.MessageToDict(message, descriptor_pool=pool) for message in messages]

                def as_python_prints(message):
                    return json_format.MessageToDict(message, descriptor_pool=pool)

                stream, header = self.fresh_stream(f"n{seed}", text)
                self.write_events([header + message.SerializeToString() for message in messages], stream)
                native = self.decoded("--json-dialect", "native", stream=stream)
                parsed = [json_format.ParseDict(value, kind(), descriptor_pool=pool) for value in native]
                self.assertEqual(list(map(as_python_prints, parsed)), values)
                self.assertEqual(with_short_reals(native), with_short_reals(values))
                self.write_values(self.decoded(stream=stream), stream=stream)
                self.write_values(values, "--json-dialect", "native", stream=stream)
                stored = [kind.FromString(event.removeprefix(header)) for event in self.events(stream)]
                self.assertEqual(list(map(as_python_prints, stored)), values * 3)

    def test_a_copy_through_json_changes_no_field(self):
        Path(self.path("odd.proto")).write_text(ODD)
        subprocess.run(["protoc", "--include_imports", "-o", "set", "odd.proto"], cwd=self.directory, check=True)
        files = descriptor_pb2.FileDescriptorSet.FromString(Path(self.path("set")).read_bytes()).file
        kind = message_factory.GetMessages(files)["M"]
        stream, header = self.fresh_stream("odd", ODD)
        events = [header + bytes.fromhex(text) for text in ODD_EVENTS]
        self.write_events(events, stream)
        http = Stream(self.rest, "odd", scope="s")
        over_http = "\n".join(event["decoded"] for event in http.page(decode="true")["events"])
        self.lines("write", stream, "--schema", stdin=self.done(self.cli("read", stream, "--decode")).out)
        http.append(over_http.encode(), format="lines", schema="latest")

        def as_python_writes(event):
            return kind.FromString(event.removeprefix(header)).SerializeToString(deterministic=True).hex()

        self.assertEqual(list(map(as_python_writes, self.events(stream))), list(map(as_python_writes, events * 3)))

    def test_the_common_types_need_no_reference(self):
        modules = [module.name for module in pkgutil.iter_modules(google.type.__path__)]
        self.assertGreaterEqual(len(modules), 17)
        files = [importlib.import_module(f"google.type.{name}").DESCRIPTOR for name in modules]
        messages = [message for file in files for message in file.message_types_by_name.values()]
        enums = [symbols for file in files for symbols in file.enum_types_by_name.values()]
        confluent = ("meta", "type/decimal", "types/decimal", "type/variant")
        paths = [file.name for file in files] + [f"confluent/{name}.proto" for name in confluent]
        fields = "".join(f"repeated {one.full_name} f{n} = {n};" for n, one in enumerate(messages + enums, 1))
        imports = "".join(f'import "{path}";' for path in paths)
        stream, header = self.fresh_stream("types", f'syntax = "proto3"; {imports} message M {{ {fields} }}')
        maker, event, value = Maker(1), header, {}
        for number, one in enumerate(messages + enums, 1):
            if one in enums:
                value[f"f{number}"] = [symbol.name for symbol in one.values]
                parts = [bytes(symbol.number for symbol in one.values)]
            else:
                filled = [maker.fill(message_factory.GetMessageClass(one)(), one, 2) for _ in range(20)]
                value[f"f{number}"] = list(map(json_format.MessageToDict, filled))
                parts = [message.SerializeToString() for message in filled]
            event += b"".join(varint(number * 8 + 2) + varint(len(part)) + part for part in parts)
        self.write_events([event], stream)
        native = self.decoded("--json-dialect", "native", stream=stream)
        self.assertEqual(with_short_reals(native), with_short_reals([value]))

    def test_each_library_finds_the_registered_file(self):
        cases, files = self.compile(range(1, 20 * SCALE + 1))
        project = Path(__file__).with_name("protobuf_java")
        jars = libraries(project, ROOT / "build/protobuf-java")
        java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", project / "PrintProtos.java"]
        lines = subprocess.check_output(java, input=files.SerializeToString()).decode().splitlines()
        printed = dict(line.split(" ", 1) for line in lines)
        for seed, _, text, file in cases:
            with self.subTest(seed=seed):
                # Python's generated code leaves out each default json_name, which protoc has written.
                short = descriptor_pb2.FileDescriptorProto.FromString(file.SerializeToString())
                for field in short.message_type[0].field:
                    if not field.json_name.startswith("@"):
                        field.ClearField("json_name")
                forms = [text, printed[file.name], encoded(file), encoded(short)]
                first = self.post("registerSchema", forms[seed % len(forms)], seed)
                served = self.rest("getSchema", scope="s", id=first)["schema"]
                self.assertEqual({self.post("lookUpSchema", form, seed) for form in (*forms, served)}, {first})


def varint(number):
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + varint(number // 128)


def with_short_reals(value):
    """The libraries print a float with different digits."""
    if isinstance(value, dict):
        return {key: with_short_reals(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(with_short_reals, value))
    return struct.unpack("f", struct.pack("f", value))[0] if isinstance(value, float) and abs(value) < 1e38 else value


if __name__ == "__main__":
    unittest.main()
