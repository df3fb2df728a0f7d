"""Faults that were written after the rules. Move one to `faults.py` if it leads to a change of the rules."""

from ..faults import Catalogue, Repair, in_turn
from .applications import application
from .faults import CHECKS, TEMPLATES, UPDATES, edit_template, redis_command
from .jobs import SECOND, task
from .stage import NomadStage as Stage

CATALOGUE = Catalogue[Stage](is_held_out=True)
fault = CATALOGUE.fault


@fault(application("web api"), "Job/web", "nginx' page Command-line parameters")
def nginx_syntax(s: Stage) -> Repair:
    """A semicolon is missing in the template of nginx."""
    return edit_template(s, "web", "access_log off;", "access_log off")


@fault(application("api"), "Job/api", "Nomad's page artifact block, option checksum")
def wrong_checksum(s: Stage) -> Repair:
    """The checksum in the job belongs to another archive."""
    s.task("api")["Artifacts"][0]["GetterOptions"] = {"checksum": "sha256:" + "0" * 64}
    return s.release()


@fault(application("nats"), "Job/nats", "Nomad's page lifecycle block", "new")
def prestart_task_fails(s: Stage) -> Repair:
    """A task that prepares the data fails before the server starts."""
    s.group("nats")["Tasks"].append(task("prepare", "/usr/bin/busybox", "ls", "/data", Lifecycle={"Hook": "prestart"}))
    s.group("nats")["Tasks"][1]["LogConfig"] = s.task("nats")["LogConfig"]
    return s.release()


@fault(application("prometheus"), "Job/prometheus", "Nomad's page task block, parameter user")
def unknown_user(s: Stage) -> Repair:
    """The task must run as a user that the nodes lack."""
    s.task("prometheus")["User"] = "metrics"
    return s.release()


@fault(application("api"), "Job/api", UPDATES + ", parameter canary")
def canary_crashes(s: Stage) -> Repair:
    """The canary of a release crashes, while the old version serves."""
    s.set_version("api", "2.1.0")
    s.group("api")["Update"] = {"Canary": 1, "AutoPromote": True, "ProgressDeadline": 600 * SECOND}
    return s.release()


@fault(application("alertmanager"), "Job/alertmanager", CHECKS, "new")
def listens_on_another_port(s: Stage) -> Repair:
    """The program gets a fixed port, while its service and its check use the dynamic one."""
    s.task("alertmanager")["Config"]["args"][2] = "--web.listen-address=:19093"
    return s.release()


@fault(application("api redis"), "", "Redis' page CLIENT PAUSE")
def dependency_hangs(s: Stage) -> Repair:
    """Redis accepts connections and answers nothing, until its pause is over."""
    redis_command(s, "client", "pause", "212000", "all")
    return lambda: None


@fault(application("worker"), "Variable/nomad/jobs/worker", TEMPLATES)
def unknown_log_level(s: Stage) -> Repair:
    """A variable gets a level that Python's logging does not know."""
    s.put_variable("nomad/jobs/worker", LOG_LEVEL="verbose")
    return in_turn(lambda: s.put_variable("nomad/jobs/worker", LOG_LEVEL="info"), lambda: s.reschedule("worker"))


@fault(application("nats"), "Job/nats", "Nomad's page volume block")
def missing_host_volume(s: Stage) -> Repair:
    """The job asks for a host volume that no node has."""
    s.group("nats")["Volumes"] = {"data": {"Name": "data", "Type": "host", "Source": "jetstream"}}
    return s.release()


@fault(application("nats"), "Job/nats", "NATS' page Configuration, section Limits")
def invalid_limit(s: Stage) -> Repair:
    """The largest message may not exceed the buffer of a connection."""
    return edit_template(s, "nats", "1MB", "128MB")
