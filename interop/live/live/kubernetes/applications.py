"""A shop that Helm installs, and a monitoring stack whose manifests are applied as a GitOps controller does."""

from collections.abc import Callable

from ..programs import ALERTMANAGER_CONFIG, NATS_CONFIG, NGINX_CONFIG, PROMETHEUS_CONFIG, REDIS_CONFIG
from ..system import Json
from .manifests import container, cron_job, http_probe, job, manifest, mount_config, secret_variable, service, workload
from .stage import KubernetesStage as Stage

DB_PASSWORD = "first-fake-password"


def shop(parts: str) -> Callable[[Stage], None]:
    """The first part gets the harmless release."""

    def prepare(stage: Stage) -> None:
        stage.uses_helm = True
        for part in parts.split():
            stage.add(*SHOP[part](stage, parts.split()))

    return prepare


def monitoring(parts: str) -> Callable[[Stage], None]:
    def prepare(stage: Stage) -> None:
        for part in parts.split():
            stage.add(*MONITORING[part](stage))

    return prepare


def shop_role(role: str, parts: list[str]) -> tuple[Json, Json]:
    """The container and the ConfigMap of one role of the shop's own program."""
    settings = {"LOG_LEVEL": "info"}
    variables = [{"name": "LOG_LEVEL", "valueFrom": {"configMapKeyRef": {"name": role, "key": "LOG_LEVEL"}}}]
    if "redis" in parts:
        settings["REDIS_URL"] = "redis://redis:6379/0"
    if "postgres" in parts:
        settings["DB_HOST"] = "postgres"
        variables.append(secret_variable("DB_PASSWORD", "database", "password"))
    main = container(role, "shop:2.0.0", role, env=variables, envFrom=[{"configMapRef": {"name": role}}])
    return main, manifest("ConfigMap", role, data=settings)


def api(stage: Stage, parts: list[str]) -> list[Json]:
    main, config = shop_role("api", parts)
    main["readinessProbe"] = http_probe("/ready", 8080)
    main["livenessProbe"] = http_probe("/live", 8080) | {"initialDelaySeconds": 20}
    return [workload("Deployment", main, stage.pool), config, service("api", 8080)]


def worker(stage: Stage, parts: list[str]) -> list[Json]:
    main, config = shop_role("worker", parts)
    main["resources"]["limits"]["ephemeral-storage"] = "20Mi"
    main["volumeMounts"] = [{"name": "tmp", "mountPath": "/tmp"}]
    return [workload("Deployment", main, stage.pool, volumes=[{"name": "tmp", "emptyDir": {}}]), config]


def report(stage: Stage, parts: list[str]) -> list[Json]:
    main, config = shop_role("report", [])
    return [cron_job(main, stage.pool, "* * * * *"), config]


def migrate(stage: Stage, parts: list[str]) -> list[Json]:
    variables = [{"name": "DB_HOST", "value": "postgres"}, secret_variable("DB_PASSWORD", "database", "password")]
    hook = job(container("migrate", "shop:2.0.0", "migrate", env=variables), stage.pool, 2)
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-upgrade"}
    return [hook]


def web(stage: Stage, parts: list[str]) -> list[Json]:
    main = container("web", "nginx:1.22.0", "-c", "/etc/nginx/nginx.conf", readinessProbe=http_probe("/live", 8080))
    return [
        mount_config(workload("Deployment", main, stage.pool), "web", "/etc/nginx"),
        manifest("ConfigMap", "web", data={"nginx.conf": NGINX_CONFIG.format(port=8080, api="api:8080")}),
        service("web", 8080),
    ]


def redis(stage: Stage, parts: list[str]) -> list[Json]:
    main = container("redis", "redis:7.0", "/etc/redis/redis.conf", readinessProbe={"tcpSocket": {"port": 6379}})
    return [
        mount_config(workload("Deployment", main, stage.pool), "redis", "/etc/redis"),
        manifest("ConfigMap", "redis", data={"redis.conf": REDIS_CONFIG}),
        service("redis", 6379),
    ]


def postgres(stage: Stage, parts: list[str]) -> list[Json]:
    volume = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "claimRef": {"namespace": stage.namespace, "name": "data-postgres-0"},
        "hostPath": {"path": f"/var/lib/volumes/{stage.namespace}", "type": "DirectoryOrCreate"},
    }
    stage.prerequisites += [
        manifest("Secret", "database", stringData={"password": DB_PASSWORD}),
        manifest("PersistentVolume", f"postgres-{stage.namespace}", spec=volume),
    ]
    main = container(
        "postgres",
        "postgres:15",
        env=[{"name": "PGDATA", "value": "/data/pg"}, secret_variable("POSTGRES_PASSWORD", "database", "password")],
        volumeMounts=[{"name": "data", "mountPath": "/data"}],
        readinessProbe={"tcpSocket": {"port": 5432}},
    )
    database = workload("StatefulSet", main, stage.pool)
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    database["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]
    return [database, service("postgres", 5432)]


def prometheus(stage: Stage) -> list[Json]:
    flags = ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/tmp/data"]
    main = container("prometheus", "prometheus:2.42.0", *flags, readinessProbe=http_probe("/-/ready", 9090))
    server = workload("Deployment", main, stage.pool, serviceAccountName="prometheus")
    return [
        mount_config(server, "prometheus", "/etc/prometheus"),
        manifest("ConfigMap", "prometheus", data={"prometheus.yml": PROMETHEUS_CONFIG}),
        manifest("ServiceAccount", "prometheus"),
        service("prometheus", 9090),
    ]


def alertmanager(stage: Stage) -> list[Json]:
    flags = ["--config.file=/etc/am/alertmanager.yml", "--storage.path=/tmp/data", "--cluster.listen-address="]
    main = container("alertmanager", "alertmanager:0.25.0", *flags, readinessProbe=http_probe("/-/ready", 9093))
    return [
        mount_config(workload("StatefulSet", main, stage.pool), "alertmanager", "/etc/am"),
        manifest("ConfigMap", "alertmanager", data={"alertmanager.yml": ALERTMANAGER_CONFIG}),
        service("alertmanager", 9093),
    ]


def nats(stage: Stage) -> list[Json]:
    main = container("nats", "nats:2.9.10", "-c", "/etc/nats/nats.conf", "-m", "8222")
    main["readinessProbe"] = http_probe("/healthz", 8222)
    return [
        mount_config(workload("StatefulSet", main, stage.pool), "nats", "/etc/nats"),
        manifest("ConfigMap", "nats", data={"nats.conf": NATS_CONFIG}),
        service("nats", 4222),
    ]


def exporter(stage: Stage) -> list[Json]:
    script = "trap exit TERM; echo up 1 >/tmp/metrics; httpd -f -p 9100 -h /tmp & wait"
    main = container("exporter", "busybox:1.35", script, readinessProbe=http_probe("/metrics", 9100))
    return [workload("DaemonSet", main, stage.pool)]


SHOP = {it.__name__: it for it in (api, worker, report, migrate, web, redis, postgres)}
MONITORING = {it.__name__: it for it in (prometheus, alertmanager, nats, exporter)}
