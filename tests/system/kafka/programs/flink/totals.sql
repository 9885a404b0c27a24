-- SPDX-License-Identifier: Apache-2.0

CREATE TABLE orders (id BIGINT, account STRING) WITH (
    'connector' = 'kafka', 'topic' = 'orders', 'properties.bootstrap.servers' = 'BROKERS',
    'properties.group.id' = 'totals', 'scan.startup.mode' = 'earliest-offset', 'format' = 'json');

CREATE TABLE totals (account STRING, orders BIGINT, ids BIGINT, PRIMARY KEY (account) NOT ENFORCED) WITH (
    'connector' = 'upsert-kafka', 'topic' = 'totals', 'properties.bootstrap.servers' = 'BROKERS',
    'key.format' = 'raw', 'value.format' = 'json');

CREATE TABLE even WITH ('topic' = 'even') LIKE totals;

INSERT INTO totals SELECT account, COUNT(*), SUM(id) FROM orders GROUP BY account;

-- This reads the upserts back. Every second one deletes its row.
INSERT INTO even SELECT * FROM totals WHERE MOD(orders, 2) = 0;
