"""Builds images from this machine's programs, and pushes them to the cluster's registry."""

import gzip
import hashlib
import http.client
import io
import json
import os
import re
import shutil
import subprocess
import tarfile
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

from ..machines import CONTROL_ADDRESS
from ..programs import PROGRAMS, SHOP_VERSIONS
from ..system import SYSTEM_PATH, WAIT_SECONDS_MAX, Json, LiveError, run, write

REGISTRY_PORT = 5000
MEDIA_TYPE = "application/vnd.oci.image"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}

# The descriptor of a layer, and the digest of its uncompressed content.
Layer = tuple[Json, str]


def digest(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def request(method: str, path: str, body: bytes = b"", content_type: str = "application/octet-stream") -> str:
    """Returns the header Location."""
    with closing(http.client.HTTPConnection(CONTROL_ADDRESS, REGISTRY_PORT, timeout=WAIT_SECONDS_MAX)) as connection:
        connection.request(method, path, body, {"Content-Type": content_type})
        response = connection.getresponse()
        if response.status >= 300:
            raise LiveError(f"{method} {path}: {response.status} {response.read()!r}")
        return response.getheader("Location", "")


def upload(name: str, content: bytes, kind: str) -> Json:
    target = urlsplit(request("POST", f"/v2/{name}/blobs/uploads/"))
    request("PUT", f"{target.path}?{target.query}&digest={digest(content)}", content)
    return {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": digest(content), "size": len(content)}


def upload_layer(name: str, root: Path) -> Layer:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        archive.add(root, ".")
    content = buffer.getvalue()
    return upload(name, gzip.compress(content, 0, mtime=0), "layer.v1.tar+gzip"), digest(content)


def push(name: str, tag: str, layers: list[Layer], entrypoint: list[str]) -> None:
    config = {
        "architecture": ARCHITECTURES[os.uname().machine],
        "os": "linux",
        "config": {"Entrypoint": entrypoint, "Env": [f"PATH={SYSTEM_PATH}"], "Labels": {"version": tag}},
        "rootfs": {"type": "layers", "diff_ids": [content for _, content in layers]},
    }
    manifest = {
        "schemaVersion": 2,
        "config": upload(name, json.dumps(config).encode(), "config.v1+json"),
        "layers": [descriptor for descriptor, _ in layers],
    }
    request("PUT", f"/v2/{name}/manifests/{tag}", json.dumps(manifest).encode(), f"{MEDIA_TYPE}.manifest.v1+json")


def collect(root: Path, paths: Iterable[str | Path]) -> Path:
    """Copies files and folders below `root`, with the libraries that they need."""
    files = [file for it in map(Path, paths) for file in (it.rglob("*") if it.is_dir() else [it]) if file.is_file()]
    programs = [file for file in files if os.access(file, os.X_OK) or ".so" in file.suffixes]
    # ldd fails for scripts and static programs, and still lists the libraries of the others.
    libraries = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False).stdout
    for file in {*files, *map(Path, re.findall(r"(/\S+) \(0x", libraries))}:
        target = root / file.relative_to("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(file, target)
    return root


def build_base(root: Path) -> Path:
    for folder in ("bin", "tmp", "var/lib/nginx", "var/log/nginx"):
        (root / folder).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    busybox = shutil.copy2("/usr/bin/busybox", root / "bin")
    for applet in set(run(busybox, "--list").split()) - {"busybox"}:
        (root / "bin" / applet).symlink_to("busybox")
    write(root / "etc/passwd", "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n")
    write(root / "etc/group", "root:x:0:\nnogroup:x:65534:\n")
    return root


def build_python(root: Path) -> Path:
    library = Path(run("/usr/bin/python3", "-c", "import os; print(os.path.dirname(os.__file__))").strip())
    unused = ("config-", "test", "lib2to3", "pydoc_data", "ensurepip", "distutils")
    packages = Path("/usr/lib/python3/dist-packages")
    return collect(
        root,
        [
            "/usr/bin/python3",
            *(it for it in library.iterdir() if not it.name.startswith(unused)),
            *(packages / it for it in ("psycopg2", "redis", "async_timeout", "packaging")),
        ],
    )


def build_postgres(root: Path) -> Path:
    home = max(Path("/usr/lib/postgresql").iterdir())
    share = Path("/usr/share/postgresql", home.name)
    files = [home / "bin" / it for it in ("postgres", "initdb", "psql", "pg_isready")]
    files += [home / "lib" / it for it in ("plpgsql.so", "dict_snowball.so")]
    files += [*share.glob("*.*"), share / "timezonesets", share / "tsearch_data", *share.glob("extension/plpgsql*")]
    collect(root, [*files, "/usr/share/zoneinfo/UTC"])
    (root / "usr/bin").mkdir(exist_ok=True)
    shutil.copy2(PROGRAMS / "start-postgres", root / "usr/bin")
    for name in ("psql", "pg_isready"):
        (root / "usr/bin" / name).symlink_to(home / "bin" / name)
    return root


def push_all(folder: Path, coredns: str) -> None:
    base = build_base(folder / "base")

    def push_image(name: str, tags: str, root: Path | None, *entrypoint: str) -> None:
        layers = [upload_layer(name, it) for it in (base, root) if it]
        for tag in tags.split():
            push(name, tag, layers, list(entrypoint))

    def push_program(name: str, tags: str, program: str, *further: str) -> None:
        push_image(name, tags, collect(folder / name, [program, *further]), program)

    push_image("pause", "1", None, "sleep", "2147483647")
    push_image("busybox", "1.35 1.35.1", None, "sh", "-c")
    push_image("postgres", "15", build_postgres(folder / "postgres"), "start-postgres")
    push_program("coredns", "1", coredns)
    push_program("nginx", "1.22.0 1.22.1", "/usr/sbin/nginx")
    push_program("redis", "7.0", "/usr/bin/redis-server", "/usr/bin/redis-cli")
    push_program("prometheus", "2.42.0 2.42.1", "/usr/bin/prometheus")
    push_program("alertmanager", "0.25.0 0.25.1", "/usr/bin/prometheus-alertmanager", "/usr/share/prometheus")
    push_program("nats", "2.9.10 2.9.11", "/usr/sbin/nats-server")
    python = [upload_layer("shop", it) for it in (base, build_python(folder / "python"))]
    for version in SHOP_VERSIONS:
        write(folder / "shop/app/VERSION", version)
        shutil.copy2(PROGRAMS / "shop.py", folder / "shop/app")
        push("shop", version, [*python, upload_layer("shop", folder / "shop")], ["python3", "-u", "/app/shop.py"])
