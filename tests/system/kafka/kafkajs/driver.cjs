// SPDX-License-Identifier: Apache-2.0
//
// Drives KafkaJS, as tests/lib/kafka_clients.py describes.
const { once } = require("node:events");
const readline = require("node:readline");
const { CompressionTypes, Kafka, logLevel } = require("kafkajs");

const [mode, topic, given] = process.argv.slice(2);
const settings = JSON.parse(given);
const kafka = new Kafka({
    brokers: settings["bootstrap.servers"].split(","),
    logLevel: logLevel.WARN,
    logCreator: () => (entry) => console.error(JSON.stringify(entry.log)),
});

const say = (name, fields) => console.log(JSON.stringify({ name, ...fields }));
const bytes = (text) => (text === null ? null : Buffer.from(text, "hex"));
const hex = (buffer) => (buffer === null ? null : buffer.toString("hex"));

// KafkaJS reports one offset for each batch, and not which records the batch has. So each call names one partition.
async function send(producer, partition, records) {
    const messages = records.map((record) => {
        const headers = {};
        for (const [name, value] of record.headers) (headers[name] ??= []).push(bytes(value));
        return { partition, key: bytes(record.key), value: bytes(record.value), headers, timestamp: record.timestamp };
    });
    const compression = settings["compression.type"] === "gzip" ? CompressionTypes.GZIP : CompressionTypes.None;
    try {
        const [{ baseOffset }] = await producer.send({ topic, messages, compression });
        records.forEach(({ timestamp }, i) => say("acked", { timestamp, partition, offset: Number(baseOffset) + i }));
    } catch (error) {
        for (const { timestamp } of records) say("failed", { timestamp, error: String(error) });
    }
}

async function produce() {
    const producer = kafka.producer();
    const admin = kafka.admin();
    await Promise.all([producer.connect(), admin.connect()]);
    const { partitions } = (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0];
    await admin.disconnect();
    const waiting = [];
    const lines = readline.createInterface({ input: process.stdin });
    lines.on("line", (line) => waiting.push(JSON.parse(line)));
    let isOpen = true;
    const closed = once(lines, "close").then(() => (isOpen = false));
    for (let turn = 0; isOpen || waiting.length > 0; ) {
        if (waiting.length > 0) await send(producer, turn++ % partitions.length, waiting.splice(0, 50));
        else await Promise.race([once(lines, "line"), closed]);
    }
    await producer.disconnect();
}

async function consume() {
    const sessionTimeout = Number(settings["session.timeout.ms"]) || undefined;
    const consumer = kafka.consumer({ groupId: settings["group.id"], sessionTimeout });
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) =>
        say("assigned", { partitions: payload.memberAssignment[topic] ?? [] }),
    );
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
        eachMessage: async ({ partition, message }) =>
            say("record", {
                partition,
                offset: Number(message.offset),
                timestamp: Number(message.timestamp),
                key: hex(message.key),
                value: hex(message.value),
                headers: Object.entries(message.headers).flatMap(([name, all]) =>
                    [all].flat().map((value) => [name, hex(value)]),
                ),
            }),
    });
    await once(process.stdin.resume(), "end");
    await consumer.disconnect();
}

// KafkaJS leaves timers behind after a failover.
({ produce, consume })[mode]().then(() => process.exit(0));
