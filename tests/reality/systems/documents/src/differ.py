"""Compares two versions of a document."""

import difflib
import os

import httpx
import prometheus_client
from fastapi import FastAPI, Response

app = FastAPI()
archive = httpx.AsyncClient(base_url=os.environ["ARCHIVE_URL"], timeout=float(os.environ["ARCHIVE_TIMEOUT_SECONDS"]))


@app.get("/diffs/{document}")
async def diff(document: int):
    versions = (await archive.get(f"/versions/{document}")).raise_for_status().json()
    return difflib.SequenceMatcher(None, versions["old"], versions["new"], autojunk=False).get_opcodes()


@app.get("/metrics")
async def metrics():
    return Response(prometheus_client.generate_latest(), media_type="text/plain")
