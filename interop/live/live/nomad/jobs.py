"""Short ways to write jobs."""

from ..system import Json

SECOND = 1_000_000_000


def task(name: str, command: str, *args: str, **fields: object) -> Json:
    config = {"command": command, "args": list(args)}
    resources = {"CPU": 20, "MemoryMB": 64}
    return {"Name": name, "Driver": "raw_exec", "Config": config, "Resources": resources, "Env": {}, **fields}


def job(main: Json, pool: str, job_type: str = "service") -> Json:
    """A job with one group and one task, which all have the same name. Its policies are Nomad's defaults."""
    group = {"Name": main["Name"], "Count": 1, "Tasks": [main], "EphemeralDisk": {"SizeMB": 10}}
    main["LogConfig"] = {"MaxFiles": 1, "MaxFileSizeMB": 1}
    constraint = {"LTarget": "${node.class}", "RTarget": pool, "Operand": "="}
    return {"ID": main["Name"], "Type": job_type, "Constraints": [constraint], "TaskGroups": [group]}


def with_service(item: Json, path: str | None) -> Json:
    """Registers the job in Nomad's own service discovery, with an HTTP check, or a TCP check if there is no path."""
    check: Json = {"Name": "ready", "Type": "tcp", "Interval": 5 * SECOND, "Timeout": 4 * SECOND}
    if path:
        check |= {"Type": "http", "Path": path}
    group = item["TaskGroups"][0]
    group["Networks"] = [{"DynamicPorts": [{"Label": "main"}]}]
    group["Services"] = [{"Name": item["ID"], "Provider": "nomad", "PortLabel": "main", "Checks": [check]}]
    return item


def file_template(text: str, name: str) -> Json:
    return {"EmbeddedTmpl": text, "DestPath": f"local/{name}"}


def variables_template(text: str, change_mode: str = "restart") -> Json:
    return {"EmbeddedTmpl": text, "DestPath": "secrets/env", "Envvars": True, "ChangeMode": change_mode}
