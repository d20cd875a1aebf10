"""stac-fastapi-pgstac with four collections of satellite scenes. PostgreSQL's triggers do most of a write's work."""

import datetime
import json
import random
from typing import Any

import client
from running import System

COLLECTIONS = ["optical", "radar", "thermal", "aerial"]
SCENES = 30000  # in each collection, at the start
FIRST_DAY = datetime.datetime(2025, 1, 1, tzinfo=datetime.UTC)


def scene(collection: str, name: str, rng: random.Random) -> dict[str, Any]:
    x, y = rng.randrange(-10, 40), rng.randrange(35, 70)
    taken = FIRST_DAY + datetime.timedelta(minutes=rng.randrange(525600))
    return {
        "type": "Feature",
        "stac_version": "1.0.0",
        "id": name,
        "collection": collection,
        "bbox": [x, y, x + 1, y + 1],
        "geometry": {"type": "Polygon", "coordinates": [[[x, y], [x + 1, y], [x + 1, y + 1], [x, y + 1], [x, y]]]},
        "properties": {"datetime": taken.isoformat(), "eo:cloud_cover": rng.randrange(100)},
        "assets": {f"B{n}": {"href": f"s3://scenes/{name}/B{n}.tif", "type": "image/tiff"} for n in range(1, 13)},
        "links": [],
    }


def start(system: System) -> None:
    (api,), (db,) = system.replicas("api"), system.replicas("db")
    address = {"PGHOST": "127.0.0.1", "PGPORT": str(system.port_for(api, "db"))}
    env, rng = system.environment(api) | address, random.Random(0)
    system.execute(["pypgstac", "migrate"], env)
    system.launch(api, address)
    extent = {"spatial": {"bbox": [[-10, 35, 40, 70]]}, "temporal": {"interval": [[FIRST_DAY.isoformat(), None]]}}
    for name in COLLECTIONS:
        collection = {"type": "Collection", "stac_version": "1.0.0", "id": name, "description": name, "links": []}
        client.call(api.port, "POST /collections", collection | {"license": "CC0-1.0", "extent": extent})
    scenes = (json.dumps(scene(name, f"scene-{n}", rng)) for name in COLLECTIONS for n in range(SCENES))
    (system.run / "scenes.ndjson").write_text("\n".join(scenes))
    system.execute(["pypgstac", "load", "items", "scenes.ndjson"], env)
    # PgSTAC's setting that keeps each collection's extent up to date as scenes arrive.
    setting = "UPDATE pgstac.pgstac_settings SET value = 'true' WHERE name = 'update_collection_extent'"
    system.sql(db, f"{setting}; VACUUM ANALYZE; CHECKPOINT", "stac")


def request(route: str, rng: random.Random) -> tuple[str, object]:
    collection, name = rng.choice(COLLECTIONS), f"scene-{rng.randrange(SCENES)}"
    body: object = None
    if route == "POST /collections/{collection}/items":
        body = scene(collection, f"scene-{rng.getrandbits(48)}", rng)
    elif route.startswith("PUT"):
        body = scene(collection, name, rng)
    elif route == "POST /search":
        x, y = rng.randrange(-10, 35), rng.randrange(35, 65)
        body = {"collections": [collection], "bbox": [x, y, x + 5, y + 5], "limit": 10}
    return route.format(collection=collection, item=name), body
