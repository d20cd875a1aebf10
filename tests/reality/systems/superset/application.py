"""Apache Superset with ten dashboards on a table of sales. Celery workers run the queries of SQL Lab."""

import json
import random
from typing import Any

import client
from backlog import Job
from running import System

DASHBOARDS, CHARTS = 10, 40
COLUMNS = ["region", "product", "day"]
REVENUE = {"expressionType": "SIMPLE", "aggregate": "SUM", "column": {"column_name": "amount"}, "label": "revenue"}


def start(system: System) -> None:
    (web,), (worker,), (db,) = (system.replicas(name) for name in ("superset", "worker", "db"))
    config = {"SUPERSET_CONFIG_PATH": str(system.folder / "superset_config.py")}
    admin = "--username admin --password admin --firstname A --lastname B --email admin@app.example"
    for command in "db upgrade", f"fab create-admin {admin}", "init":
        system.execute(["superset", *command.split()], system.environment(web) | config)
    system.sql(db, "CREATE DATABASE sales", "postgres")
    system.sql(db, (system.folder / "sales.sql").read_text(), "sales")
    system.launch(worker, config)
    system.launch(web, config)
    client.wait_for(web.port, "GET /health")

    def create(kind: str, **body: object) -> Any:
        return client.call(web.port, f"POST /api/v1/{kind}", body, system.headers)

    token = create("security/login", username="admin", password="admin", provider="db")["access_token"]
    system.headers["Authorization"] = f"Bearer {token}"
    address = f"postgresql://superset@127.0.0.1:{system.port_for(web, 'db')}/sales"
    create("database/", database_name="sales", sqlalchemy_uri=address, allow_run_async=True)
    create("dataset/", database=1, schema="public", table_name="sales")
    for n in range(DASHBOARDS):
        create("dashboard/", dashboard_title=f"Sales {n}", published=True)
    for n in range(CHARTS):
        params = json.dumps({"viz_type": "table", "groupby": [COLUMNS[n % 3]], "metrics": [REVENUE]})
        chart = {"viz_type": "table", "datasource_id": 1, "datasource_type": "table", "params": params}
        create("chart/", slice_name=f"Revenue {n}", dashboards=[1 + n % DASHBOARDS], **chart)


def request(route: str, rng: random.Random) -> tuple[str, object]:
    body: object = None
    if route == "POST /api/v1/chart/data":
        # Most viewers keep a dashboard's default filter, and get a cached result.
        filters = [{"col": "customer", "op": "==", "val": rng.randrange(997)}] if rng.random() < 0.3 else []
        query = {"columns": [rng.choice(COLUMNS)], "metrics": [REVENUE], "filters": filters, "row_limit": 100}
        body = {"datasource": {"id": 1, "type": "table"}, "queries": [query]}
    elif route == "POST /api/v1/sqllab/execute/":
        column = rng.choice(COLUMNS)
        sql = f"SELECT {column}, sum(amount) FROM sales WHERE amount > {rng.randrange(400)} GROUP BY 1 ORDER BY 2 DESC"
        body = {"database_id": 1, "schema": "public", "sql": sql, "runAsync": True, "queryLimit": 1000}
    return route.format(dashboard=rng.randint(1, DASHBOARDS), chart=rng.randint(1, CHARTS)), body


def jobs(system: System) -> list[Job]:
    """Reads SQL Lab's history. A query that failed is not a job."""
    (db,) = system.replicas("db")
    query = "SELECT start_time, coalesce(end_time, 'Infinity'::numeric) FROM query WHERE status <> 'failed'"
    rows = (row.split("|") for row in system.sql(db, query, "superset").splitlines())
    return [{"published": float(start) / 1000, "processed": float(end) / 1000} for start, end in rows]
