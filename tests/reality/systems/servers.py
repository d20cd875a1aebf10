"""Starts the stock images of a configuration, and Prometheus, as plain processes on 127.0.0.1."""

import json
import re
import subprocess
import time

import cadvisor


def postgres(system, instance):
    data, user = system.home(instance), system.user
    owner = instance.service.env["POSTGRES_USER"]
    options = {"env": system.env, "cwd": data, "stdout": subprocess.DEVNULL}
    subprocess.run(["initdb", "--no-sync", "-A", "trust", "-U", owner, data], user=user, check=True, **options)
    address = ["-h", "127.0.0.1", "-p", str(instance.port)]
    fsync = [] if system.application else ["-F"]
    system.spawn(instance.name, ["postgres", "-D", data, *address, *fsync, "-k", ""], instance.port, user=user)
    while subprocess.run(["pg_isready", "-q", "-U", owner, *address], env=system.env, check=False).returncode == 1:
        time.sleep(0.2)
    if system.application:
        system.sql(instance, f"CREATE DATABASE {instance.service.env['POSTGRES_DB']}", "postgres")
    else:
        files = system.folder.parent / "slow-query.sql", system.folder / "schema.sql"
        system.sql(instance, "".join(file.read_text() for file in files), "postgres")


def redis(system, instance):
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(instance.port), "--save", ""]
    system.spawn(instance.name, command, instance.port)


def rabbitmq(system, instance):
    mapper, peers = system.new_port(), system.new_port()
    system.spawn("epmd", ["epmd", "-address", "127.0.0.1", "-port", str(mapper)], mapper)
    (system.run / "rabbitmq.conf").write_text(f"listeners.tcp.1 = 127.0.0.1:{instance.port}\n")
    env = {
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_EPMD_PORT": str(mapper),
        "ERL_AFLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",
        "RABBITMQ_DIST_PORT": str(peers),
        "RABBITMQ_NODENAME": "rabbit@localhost",
        "RABBITMQ_CONFIG_FILE": system.run / "rabbitmq.conf",
        "RABBITMQ_ENABLED_PLUGINS_FILE": system.run / "plugins",
        "RABBITMQ_MNESIA_BASE": system.run / "rabbitmq",
        "RABBITMQ_LOG_BASE": system.run / "rabbitmq-log",
    }
    system.spawn(instance.name, ["rabbitmq-server"], instance.port, env=env)


def nginx(system, instance):
    def replicas(match):
        return " ".join(f"server 127.0.0.1:{replica.port};" for replica in system.replicas(match[1]))

    text = re.sub(r"server ([\w-]+):\d+;", replicas, instance.service.mounted)
    text = text.replace("listen 80;", f"listen 127.0.0.1:{instance.port};").replace("/var/log/nginx", str(system.run))
    kinds = "client_body", "proxy", "fastcgi", "scgi", "uwsgi"
    text = text.replace("http {", "http {" + "".join(f"{kind}_temp_path {system.run}/tmp;" for kind in kinds))
    process = f"daemon off; user nobody nogroup; pid {system.run}/nginx.pid; error_log stderr;"
    (system.run / "nginx.conf").write_text(f"{process}\n{text}")
    command = ["nginx", "-e", "stderr", "-p", system.run, "-c", system.run / "nginx.conf"]
    system.spawn(instance.name, command, instance.port)


def haproxy(system, instance):
    def replicas(match):
        ports = enumerate((replica.port for replica in system.replicas(match[2])), 1)
        return "\n".join(f"server {match[1]}{n} 127.0.0.1:{port} {match[3]}" for n, port in ports)

    text = re.sub(r"server-template (\w+) \d+ ([\w-]+):\d+ (.*) resolvers docker", replicas, instance.service.mounted)
    text = text.replace("resolvers docker\n    parse-resolv-conf\n", "")
    (system.run / "haproxy.cfg").write_text(text.replace("bind :80", f"bind 127.0.0.1:{instance.port}"))
    env = {"LD_LIBRARY_PATH": ":".join(map(str, system.tools.glob("debian/usr/lib/*-linux-gnu")))}
    system.spawn(instance.name, ["haproxy", "-db", "-f", "haproxy.cfg"], instance.port, env=env, output="access.log")


def prometheus(system, port):
    """Scrapes the applications, with the labels that service discovery would add."""
    targets = []
    for instance in system.instances:
        service = instance.service
        if service.name in system.spec.get("scrape", []) if system.application else service.command:
            labels = {"job": service.name, "instance": f"{instance.address}:{service.port}"}
            if system.is_kubernetes:
                labels |= {"namespace": system.folder.name, "pod": instance.name, "container": service.name}
            targets.append({"targets": [f"127.0.0.1:{instance.port}"], "labels": labels})
    if system.application:
        exporter = cadvisor.Exporter(system, system.new_port())
        labels = {"job": "cadvisor", "instance": "cadvisor:8080"}
        targets.append({"targets": [f"127.0.0.1:{exporter.server_port}"], "labels": labels})
    jobs = [{"job_name": "applications", "scrape_interval": "5s", "static_configs": targets}]
    (system.run / "prometheus.yml").write_text(json.dumps({"scrape_configs": jobs}))
    system.spawn("prometheus", ["prometheus", f"--web.listen-address=127.0.0.1:{port}"], port)


# In the order in which they start. The applications start between the two groups.
STORES = {"postgres": postgres, "postgis/postgis": postgres, "redis": redis, "rabbitmq": rabbitmq}
PROXIES = {"nginx": nginx, "haproxy": haproxy}
