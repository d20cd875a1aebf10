"""SolrCloud with a catalogue of products, in two shards that each have a replica on both nodes."""

import random
import urllib.parse

import client
import words
from running import Instance, System

PRODUCTS = 50000
FIELDS = {"defType": "edismax", "qf": "name_t^3 description_t", "fl": "id,name_t,price_f,score"}


def product(number: int, rng: random.Random) -> dict[str, object]:
    return {
        "id": str(number),
        "name_t": words.text(rng, 4),
        "description_t": words.text(rng, rng.randint(20, 100)),
        "category_s": f"category-{rng.randrange(30)}",
        "brand_s": f"brand-{rng.randrange(500)}",
        "price_f": round(rng.lognormvariate(3, 1), 2),
    }


def start_zookeeper(system: System, zookeeper: Instance) -> None:
    """Runs the ZooKeeper that comes with Solr, as a server of its own."""
    server = system.tools / "solr/conda/libexec/apache-solr/server"
    settings = f"dataDir={system.run}/zookeeper\nclientPortAddress=127.0.0.1\nclientPort={zookeeper.port}\n"
    (system.run / "zoo.cfg").write_text(f"{settings}tickTime=2000\nadmin.enableServer=false\n")
    jars = f"{server}/solr-webapp/webapp/WEB-INF/lib/*:{server}/lib/ext/*:{server}/lib/*"
    command = ["java", "-Xmx1000m", "-cp", jars, "org.apache.zookeeper.server.ZooKeeperServerMain", "zoo.cfg"]
    system.spawn(zookeeper.name, command, zookeeper.port)


def start(system: System) -> None:
    start_zookeeper(system, *system.replicas("zookeeper"))
    nodes, rng = system.replicas("solr"), random.Random(0)
    for node in nodes:
        home = system.home(node)
        env = system.environment(node) | dict.fromkeys(["SOLR_HOME", "SOLR_LOGS_DIR", "SOLR_PID_DIR"], str(home))
        env |= dict.fromkeys(["SOLR_HOST", "SOLR_JETTY_HOST"], "127.0.0.1")
        env |= {"SOLR_PORT": str(node.port), "STOP_PORT": str(system.new_port())}
        command = [system.tools / "solr/conda/libexec/apache-solr/bin/solr", "start", "-f"]
        system.spawn(node.name, command, node.port, env=env, user=system.user)
    for node in nodes:
        client.wait_for(node.port, "GET /solr/admin/info/health")
    port = nodes[0].port
    client.call(port, "POST /api/collections", {"name": "products", "numShards": 2, "replicationFactor": 2})
    for first in range(0, PRODUCTS, 5000):
        client.call(port, "POST /solr/products/update", [product(n, rng) for n in range(first, first + 5000)])
    client.call(port, "POST /solr/products/update?commit=true", [])


def request(route: str, rng: random.Random) -> tuple[str, object]:
    facets = {"facet": "true", "facet.field": ["category_s", "brand_s"], "facet.limit": 10}
    search = FIELDS | facets | {"q": words.text(rng, rng.randint(1, 3)), "hl": "true", "hl.fl": "description_t"}
    browse = facets | {"q": "*:*", "fq": f"category_s:category-{rng.randrange(30)}", "sort": "price_f asc"}
    browse |= {"start": 20 * int(rng.expovariate(0.5)), "rows": 20}
    queries = {name: urllib.parse.urlencode(q, doseq=True) for name, q in [("search", search), ("browse", browse)]}
    body = [product(rng.randrange(PRODUCTS), rng)] if route.startswith("POST") else None
    return route.format(id=rng.randrange(PRODUCTS), **queries), body
