"""Accepts orders, and leaves their fulfilment to the workers."""

import contextlib
import json
import os
import time

import aio_pika
import asyncpg
import prometheus_client
from fastapi import FastAPI, Response


@contextlib.asynccontextmanager
async def lifespan(app):
    size = int(os.environ["DB_POOL_SIZE"])
    app.state.db = await asyncpg.create_pool(os.environ["DATABASE_URL"], min_size=size, max_size=size)
    async with await aio_pika.connect_robust(os.environ["AMQP_URL"]) as broker:
        channel = await broker.channel()
        await channel.declare_queue(os.environ["QUEUE_NAME"], durable=True)
        app.state.exchange = channel.default_exchange
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/orders", status_code=202)
async def place_order(product: int):
    order = await app.state.db.fetchval("SELECT add_order($1)", product)
    message = aio_pika.Message(json.dumps({"order": order, "published": time.time()}).encode())
    await app.state.exchange.publish(message, routing_key=os.environ["QUEUE_NAME"])
    return {"order": order}


@app.get("/orders/{order}")
async def order_state(order: int):
    return {"state": await app.state.db.fetchval("SELECT order_state($1)", order)}


@app.get("/metrics")
async def metrics():
    return Response(prometheus_client.generate_latest(), media_type="text/plain")
