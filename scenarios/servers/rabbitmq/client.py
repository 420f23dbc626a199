"""A client of RabbitMQ for the workload `queue`, with publisher confirms: client.py SERVER quorum|classic."""
import json, sys
import pika, pika.exceptions

def connect():
    channel = pika.BlockingConnection(pika.ConnectionParameters(sys.argv[1], socket_timeout=1)).channel()
    channel.queue_declare("q", durable=True, arguments={"x-queue-type": sys.argv[2]})
    channel.confirm_delivery()
    return channel

def execute(op):
    if op["type"] == "enqueue":
        channel.basic_publish("", "q", str(op["message"]), mandatory=True)
        return {}
    if op["type"] == "dequeue":
        delivery, _, body = channel.basic_get("q")
        tags[body and int(body)] = delivery and delivery.delivery_tag
        return {"message": body and int(body)}
    if op["message"] not in tags:
        return {"fail": "the channel of the delivery is closed"}
    channel.basic_ack(tags.pop(op["message"]))  # It has no answer, so the message may still come again.
    return {}

channel, tags = connect() if "setup" in sys.argv else None, {}
for line in sys.stdin:
    try:
        channel = channel or connect()
        result = execute(json.loads(line))
    except (pika.exceptions.AMQPError, OSError) as error:
        result, channel, tags = {"unknown" if channel else "refused": repr(error)}, None, {}
    print(json.dumps(result), flush=True)
