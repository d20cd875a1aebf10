"""Superset's settings, with the caches and the asynchronous queries of its installation guide."""

import os

from flask_caching.backends.rediscache import RedisCache
from redis import Redis

REDIS_URL = os.environ["REDIS_URL"]

SQLALCHEMY_DATABASE_URI = os.environ["DATABASE_URL"]
CACHE_CONFIG = {"CACHE_TYPE": "RedisCache", "CACHE_DEFAULT_TIMEOUT": 300, "CACHE_REDIS_URL": f"{REDIS_URL}/2"}
DATA_CACHE_CONFIG = CACHE_CONFIG
RESULTS_BACKEND = RedisCache(host=Redis.from_url(f"{REDIS_URL}/3"), key_prefix="superset_results")
# The clients use the API with a token, which must outlast a measurement.
WTF_CSRF_ENABLED = False
JWT_ACCESS_TOKEN_EXPIRES = 86400


class CeleryConfig:
    broker_url = f"{REDIS_URL}/0"
    result_backend = f"{REDIS_URL}/1"
    imports = ("superset.sql_lab",)
    worker_prefetch_multiplier = 1
    task_acks_late = False


CELERY_CONFIG = CeleryConfig
