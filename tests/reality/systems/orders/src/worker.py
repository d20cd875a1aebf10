"""Allocates stock to each order in the queue, and logs when it has finished."""

import asyncio
import json
import os
import time

import aio_pika
import asyncpg
import prometheus_client

IN_PROGRESS = prometheus_client.Gauge("orders_in_progress", "Orders that are being processed.")
PROCESSED = prometheus_client.Counter("orders_processed", "Orders that were processed.")


async def main():
    size = int(os.environ["DB_POOL_SIZE"])
    db = await asyncpg.create_pool(os.environ["DATABASE_URL"], min_size=size, max_size=size)

    async def fulfil(message):
        async with message.process():
            job = json.loads(message.body)
            with IN_PROGRESS.track_inprogress():
                await db.execute("SELECT allocate_stock($1)", job["order"])
        PROCESSED.inc()
        print(json.dumps(job | {"processed": time.time()}), flush=True)

    broker = await aio_pika.connect_robust(os.environ["AMQP_URL"])
    channel = await broker.channel()
    await channel.set_qos(prefetch_count=int(os.environ["PREFETCH_COUNT"]))
    queue = await channel.declare_queue(os.environ["QUEUE_NAME"], durable=True)
    await queue.consume(fulfil)
    prometheus_client.start_http_server(int(os.environ["METRICS_PORT"]), os.environ.get("METRICS_HOST", "127.0.0.1"))
    await asyncio.Future()


asyncio.run(main())
