"""The faults of a Nomad cluster. The expected answers are model-labelled."""

from ..faults import Catalogue, Repair, in_turn
from ..system import run
from .applications import application
from .jobs import SECOND, file_template
from .stage import NomadStage as Stage

CATALOGUE = Catalogue[Stage]()
fault = CATALOGUE.fault

UPDATES = "Nomad's page update block"
CHECKS = "Nomad's page check block"
TEMPLATES = "Nomad's page template block"
HEARTBEATS = "Nomad's page server block, section Client Heartbeats"


def edit_template(stage: Stage, job: str, old: str, new: str) -> Repair:
    template = stage.task(job)["Templates"][0]
    template["EmbeddedTmpl"] = template["EmbeddedTmpl"].replace(old, new)
    return stage.release()


def redis_command(stage: Stage, *words: str) -> None:
    (redis,) = stage.call("GET", "/v1/service/redis")
    run("redis-cli", "--no-auth-warning", "-h", redis["Address"], "-p", str(redis["Port"]), *words)


@fault(application("web api"), "Job/api", UPDATES)
def release_crashes(s: Stage) -> Repair:
    """A new version needs an environment variable that its job lacks."""
    s.set_version("api", "2.1.0")
    return s.release()


@fault(application("api"), "Job/api", "Nomad's page artifact block", "new")
def unknown_artifact(s: Stage) -> Repair:
    """The server does not have the artifact of the new version."""
    s.set_version("api", "v2.0.2")
    return s.release()


@fault(application("api"), "Job/api", CHECKS)
def release_fails_check(s: Stage) -> Repair:
    """A new version answers its check with the status 500."""
    s.set_version("api", "2.3.0")
    return s.release()


@fault(application("prometheus"), "Job/prometheus", CHECKS, "new")
def wrong_check_path(s: Stage) -> Repair:
    """The check asks for a path that does not exist, and Nomad updates the allocation in place."""
    s.group("prometheus")["Services"][0]["Checks"][0]["Path"] = "/healthz"
    return s.release()


@fault(application("api"), "Job/api", "Nomad's page restart block")
def service_exits_with_zero(s: Stage) -> Repair:
    """A new version ends at once without an error, and Nomad keeps restarting it."""
    s.set_version("api", "2.4.0")
    s.group("api")["RestartPolicy"] = {"Attempts": 10, "Interval": 300 * SECOND, "Delay": 15 * SECOND, "Mode": "delay"}
    return s.release()


@fault(application("nats"), "Job/nats", "Nomad's page raw_exec driver", "new")
def unknown_command(s: Stage) -> Repair:
    """The program has another path on the nodes."""
    s.task("nats")["Config"]["command"] = "/usr/local/bin/nats-server"
    return s.release()


@fault(application("prometheus"), "Job/prometheus", "Prometheus' migration guide, section Flags")
def removed_flag(s: Stage) -> Repair:
    """Prometheus gets a flag that it no longer has."""
    s.task("prometheus")["Config"]["args"].append("--storage.local.retention=72h")
    return s.release()


@fault(application("alertmanager"), "Job/alertmanager", TEMPLATES)
def undefined_receiver(s: Stage) -> Repair:
    """A route of Alertmanager names a receiver that does not exist."""
    return edit_template(s, "alertmanager", "receiver: nobody", "receiver: on-call")


@fault(application("api web"), "Job/web", TEMPLATES, "new")
def invalid_template(s: Stage) -> Repair:
    """A template calls a function that does not exist."""
    return edit_template(s, "web", "nomadService", "nomadServce")


@fault(application("nats"), "Job/nats", "Nomad's page Job specification, section Nomad Variables")
def missing_variable(s: Stage) -> Repair:
    """A new template waits for a Nomad variable that does not exist."""
    text = '{{ with nomadVar "nomad/jobs/nats" }}{{ .password }}{{ end }}'
    s.task("nats")["Templates"].append(file_template(text, "password"))
    s.deploy()
    return lambda: s.put_variable("nomad/jobs/nats", password="first-fake-password")


@fault(application("worker"), "Variable/nomad/jobs/worker", TEMPLATES)
def invalid_variable(s: Stage) -> Repair:
    """A variable that must be a number gets a unit, and the template restarts the task."""
    s.put_variable("nomad/jobs/worker", BATCH_SIZE="2k")
    return in_turn(lambda: s.put_variable("nomad/jobs/worker", BATCH_SIZE="2000"), lambda: s.reschedule("worker"))


@fault(application("api report"), "Variable/nomad/jobs/report", "Nomad's page periodic block", seconds=300)
def periodic_job_fails(s: Stage) -> Repair:
    """Each run of a periodic job fails on the format of a date."""
    s.put_variable("nomad/jobs/report", REPORT_SINCE="01.07.2026")
    return lambda: s.put_variable("nomad/jobs/report", REPORT_SINCE="2026-07-01")


@fault(application("api worker redis"), "Job/redis", "Nomad's page Service discovery")
def dependency_is_stopped(s: Stage) -> Repair:
    """Redis is stopped while two jobs need it."""
    s.call("DELETE", "/v1/job/redis")
    return in_turn(lambda: s.register("redis"), lambda: s.reschedule("worker"))


@fault(application("api redis"), "", CHECKS)
def dependency_demands_password(s: Stage) -> Repair:
    """An administrator sets a password in the running Redis. Only the check of its caller shows that."""
    redis_command(s, "config", "set", "requirepass", "fake-password")
    return lambda: redis_command(s, "-a", "fake-password", "config", "set", "requirepass", "")


@fault(application("worker redis"), "Job/redis", "Redis' page Key eviction, policy noeviction")
def redis_rejects_writes(s: Stage) -> Repair:
    """A healthy Redis rejects writes after its memory was lowered."""
    roll_back = edit_template(s, "redis", "64mb", "64kb")
    return in_turn(roll_back, lambda: s.reschedule("worker"))


def with_check_restart(stage: Stage) -> None:
    application("api")(stage)
    stage.group("api")["Services"][0]["Checks"][0]["CheckRestart"] = {"Limit": 3, "Grace": 10 * SECOND}


@fault(with_check_restart, "Variable/nomad/jobs/api", "Nomad's page check_restart block")
def check_kills_slow_start(s: Stage) -> Repair:
    """The start now takes longer than check_restart waits."""
    s.put_variable("nomad/jobs/api", WARMUP_SECONDS="90")
    return in_turn(lambda: s.put_variable("nomad/jobs/api", WARMUP_SECONDS="1"), lambda: s.reschedule("api"))


@fault(application("api redis"), "", UPDATES + ", parameter progress_deadline", seconds=240)
def deadline_is_missed(s: Stage) -> Repair:
    """A deployment misses its deadline because of Redis, and stays failed after the service has recovered."""
    redis_command(s, "config", "set", "requirepass", "fake-password")
    s.set_version("api", "2.0.2")
    s.group("api")["Update"] = {"HealthyDeadline": 60 * SECOND, "ProgressDeadline": 90 * SECOND}
    s.deploy()
    return lambda: redis_command(s, "-a", "fake-password", "config", "set", "requirepass", "")


@fault(application("prometheus"), "Job/prometheus", "Nomad's page Scheduling, section Placement")
def memory_is_exhausted(s: Stage) -> Repair:
    """The job asks for more memory than any node has."""
    s.task("prometheus")["Resources"]["MemoryMB"] = 64_000
    return s.release()


@fault(application("alertmanager"), "Job/alertmanager", "Nomad's page constraint block", "new")
def impossible_constraint(s: Stage) -> Repair:
    """No node meets a new constraint."""
    s.jobs["alertmanager"]["Constraints"].append({"LTarget": "${meta.disk}", "RTarget": "ssd", "Operand": "="})
    return s.release()


@fault(application("exporter"), "Job/exporter", "Nomad's page Schedulers, section System")
def system_job_crashes(s: Stage) -> Repair:
    """A system job serves a folder that does not exist, on every node."""
    s.task("exporter")["Config"]["args"][-1] = "/srv/metrics"
    return s.release()


@fault(application("api"), "Job/api", UPDATES, "broken")
def crash_before_start(s: Stage) -> Repair:
    """A release has crashed since before tidings started."""
    s.set_version("api", "2.1.0")
    return s.release()


@fault(application("nats prometheus"), "Node/node-3", "Nomad's page Drain nodes", nodes="node-3")
def drain_leaves_no_room(s: Stage) -> Repair:
    """The only node of a class is drained."""
    s.drain("node-3")
    return lambda: s.end_drain("node-3")


@fault(application("nats alertmanager redis"), "Node/node-4", HEARTBEATS, nodes="node-4")
def client_stops(s: Stage) -> Repair:
    """The Nomad client under three jobs is killed."""
    s.machine().kill("nomad")
    return lambda: s.machine().start("nomad")


@fault(application("exporter nats"), "Node/node-5 Node/node-6", HEARTBEATS, nodes="node-5 node-6")
def datacenter_is_lost(s: Stage) -> Repair:
    """All nodes of a datacenter lose their network."""

    def set_links(is_up: bool) -> None:
        for position in range(len(s.nodes)):
            s.machine(position).set_link(is_up)

    set_links(False)
    return lambda: set_links(True)
