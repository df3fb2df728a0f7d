"""A Kafka client that uses librdkafka.

    client.py ADDRESS create TOPIC PARTITIONS NAME=VALUE …
    client.py ADDRESS create-user USER PASSWORD
    client.py ADDRESS add-partitions TOPIC TOTAL
    client.py ADDRESS set-quota CLIENT_ID BYTES_PER_SECOND
    client.py ADDRESS count TOPIC
    client.py ADDRESS read TOPIC COUNT PARTITIONER

`count` prints the number of messages of each partition.

`read` waits until the topic has COUNT messages with different IDs. It prints one line for each message, ordered by
partition, and then the partition that librdkafka itself chooses for each key with this partitioner.
"""

import json
import socket
import struct
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    NewPartitions,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

TIMEOUT_SECONDS = 60


def server(address):
    # The client retries while the broker starts, and would log each attempt.
    return {"bootstrap.servers": address, "log_level": 0}


def create(address, topic, partitions, *settings):
    admin = AdminClient(server(address))
    new_topic = NewTopic(topic, int(partitions), 1, config=dict(setting.split("=") for setting in settings))
    admin.create_topics([new_topic])[topic].result(TIMEOUT_SECONDS)


def create_user(address, user, password):
    mechanism = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    new_user = UserScramCredentialUpsertion(user, mechanism, password.encode())
    # The client must exist until the response arrives, so it needs a variable.
    admin = AdminClient(server(address))
    admin.alter_user_scram_credentials([new_user])[user].result(TIMEOUT_SECONDS)


def add_partitions(address: str, topic: str, total: str) -> None:
    admin = AdminClient(server(address))
    admin.create_partitions([NewPartitions(topic, int(total))])[topic].result(TIMEOUT_SECONDS)


def set_quota(address: str, client_id: str, bytes_per_second: str) -> None:
    """Send AlterClientQuotas (key 49, version 0), which librdkafka lacks."""

    def text(value: str) -> bytes:
        return struct.pack(">h", len(value)) + value.encode()

    one = struct.pack(">i", 1)
    entity = one + text("client-id") + text(client_id)
    change = one + text("producer_byte_rate") + struct.pack(">d?", float(bytes_per_second), False)
    request = struct.pack(">hhi", 49, 0, 1) + text("test") + one + entity + change + struct.pack(">?", False)
    host, port = address.split(":")
    with socket.create_connection((host, int(port)), TIMEOUT_SECONDS) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        *_, error = struct.unpack(">iiiih", connection.recv(18, socket.MSG_WAITALL))
    if error:
        sys.exit(f"the broker answered with error {error}")


def count_messages(address: str, topic: str) -> None:
    consumer = Consumer({**server(address), "group.id": "test"})
    for partition in sorted(consumer.list_topics(topic, TIMEOUT_SECONDS).topics[topic].partitions):
        print(consumer.get_watermark_offsets(TopicPartition(topic, partition), TIMEOUT_SECONDS)[1])
    consumer.close()


def read(address, topic, count, partitioner):
    consumer = Consumer({**server(address), "group.id": "test", "enable.auto.commit": False})
    partitions = consumer.list_topics(topic, TIMEOUT_SECONDS).topics[topic].partitions
    consumer.assign([TopicPartition(topic, partition, 0) for partition in partitions])
    messages = []
    ids = set()
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while len(ids) < int(count):
        if time.monotonic() > deadline:
            sys.exit(f"received {len(ids)} of {count} events")
        message = consumer.poll(1)
        if message is None or message.error():
            continue
        headers = {name: value.decode() for name, value in message.headers()}
        key = message.key()
        ids.add(headers["Webhook-Id"])
        messages.append(
            {
                "partition": message.partition(),
                "key": key.decode() if key is not None else None,
                "headers": headers,
                "event": json.loads(message.value()),
            }
        )
    consumer.close()
    for message in sorted(messages, key=lambda message: message["partition"]):
        print(json.dumps(message))
    keys = {message["key"] for message in messages} - {None}
    print(json.dumps(partitions_of(address, topic, keys, partitioner)))


def partitions_of(address, topic, keys, partitioner):
    """Produce a message for each key, and return the partitions."""
    producer = Producer({**server(address), "partitioner": partitioner})
    partitions = {}
    for key in keys:

        def add_partition(_error, message):
            partitions[message.key().decode()] = message.partition()

        producer.produce(topic, "{}", key=key, headers={"Webhook-Id": "test"}, on_delivery=add_partition)
    producer.flush(TIMEOUT_SECONDS)
    return partitions


if __name__ == "__main__":
    address, verb, *arguments = sys.argv[1:]
    {
        "create": create,
        "create-user": create_user,
        "add-partitions": add_partitions,
        "set-quota": set_quota,
        "count": count_messages,
        "read": read,
    }[verb](address, *arguments)
