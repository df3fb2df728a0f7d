"""The shop, which finds its parts through Nomad's services and variables, and a monitoring stack."""

from collections.abc import Callable

from ..programs import ALERTMANAGER_CONFIG, NATS_CONFIG, NGINX_CONFIG, PROMETHEUS_CONFIG, REDIS_CONFIG
from ..system import Json
from .jobs import file_template, job, task, variables_template, with_service
from .stage import NomadStage as Stage
from .stage import shop_artifact

PORT = "${NOMAD_PORT_main}"


def application(parts: str) -> Callable[[Stage], None]:
    """The first part gets the harmless release."""

    def prepare(stage: Stage) -> None:
        stage.add(*(PARTS[part](stage, parts.split()) for part in parts.split()))

    return prepare


def shop_role(role: str, stage: Stage, parts: list[str]) -> Json:
    stage.variables[f"nomad/jobs/{role}"] = {"LOG_LEVEL": "info"}
    lines = '{{ with nomadVar "nomad/jobs/ROLE" }}{{ range .Tuples }}{{ .K }}={{ .V }}\n{{ end }}{{ end }}'
    lines = lines.replace("ROLE", role)
    if "redis" in parts:
        # Without an instance, the clients fall back to an address at which nothing listens.
        lines += "REDIS_URL=redis://127.0.0.1:6379/0\n"
        lines += '{{ range nomadService "redis" }}REDIS_URL=redis://{{ .Address }}:{{ .Port }}/0\n{{ end }}'
    program = ["/usr/bin/python3", "-u", "local/shop.py", role]
    return task(role, *program, Artifacts=shop_artifact("2.0.0"), Templates=[variables_template(lines)])


def api(stage: Stage, parts: list[str]) -> Json:
    main = shop_role("api", stage, parts)
    main["Env"]["PORT"] = PORT
    return with_service(job(main, stage.pool), "/ready")


def worker(stage: Stage, parts: list[str]) -> Json:
    return job(shop_role("worker", stage, parts), stage.pool)


def report(stage: Stage, parts: list[str]) -> Json:
    periodic = job(shop_role("report", stage, []), stage.pool, "batch")
    periodic["Periodic"] = {"Enabled": True, "Spec": "* * * * *", "SpecType": "cron", "ProhibitOverlap": True}
    periodic["TaskGroups"][0] |= {"RestartPolicy": {"Attempts": 1, "Mode": "fail"}}
    return periodic


def web(stage: Stage, parts: list[str]) -> Json:
    address = '{{ range nomadService 1 "web" "api" }}{{ .Address }}:{{ .Port }}{{ else }}127.0.0.1:1{{ end }}'
    config = NGINX_CONFIG.format(port='{{ env "NOMAD_PORT_main" }}', api=address).replace("/tmp/", "/run/")
    main = task("web", "/usr/sbin/nginx", "-c", "${NOMAD_TASK_DIR}/nginx.conf")
    main["Templates"] = [file_template(config, "nginx.conf")]
    return with_service(job(main, stage.pool), "/live")


def redis(stage: Stage, parts: list[str]) -> Json:
    main = task("redis", "/usr/bin/redis-server", "local/redis.conf", "--port", PORT)
    main["Templates"] = [file_template(REDIS_CONFIG, "redis.conf")]
    return with_service(job(main, stage.pool), None)


def prometheus(stage: Stage, parts: list[str]) -> Json:
    flags = ["--config.file=local/prometheus.yml", "--storage.tsdb.path=local/data", f"--web.listen-address=:{PORT}"]
    main = task("prometheus", "/usr/bin/prometheus", *flags)
    main["Templates"] = [file_template(PROMETHEUS_CONFIG, "prometheus.yml")]
    return with_service(job(main, stage.pool), "/-/ready")


def alertmanager(stage: Stage, parts: list[str]) -> Json:
    flags = ["--config.file=local/alertmanager.yml", "--storage.path=local/data", f"--web.listen-address=:{PORT}"]
    main = task("alertmanager", "/usr/bin/prometheus-alertmanager", *flags, "--cluster.listen-address=")
    main["Templates"] = [file_template(ALERTMANAGER_CONFIG, "alertmanager.yml")]
    return with_service(job(main, stage.pool), "/-/ready")


def nats(stage: Stage, parts: list[str]) -> Json:
    main = task("nats", "/usr/sbin/nats-server", "-c", "local/nats.conf", "-p", PORT)
    main["Templates"] = [file_template(NATS_CONFIG, "nats.conf")]
    return with_service(job(main, stage.pool), None)


def exporter(stage: Stage, parts: list[str]) -> Json:
    main = task("exporter", "/usr/bin/busybox", "httpd", "-f", "-p", PORT, "-h", "local")
    main["Templates"] = [file_template("up 1\n", "metrics")]
    return with_service(job(main, stage.pool, "system"), "/metrics")


PARTS = {it.__name__: it for it in (api, worker, report, web, redis, prometheus, alertmanager, nats, exporter)}
