"""A custom resource that tidings does not know, and the steps of its operator.

The operator is a stand-in. It follows the API's conventions, and the real controllers and kubelets do the rest.
"""

from ..system import Json, now
from .applications import exporter, nats
from .stage import KubernetesStage as Stage

GROUP = "messaging.example.com"
API_VERSION = f"{GROUP}/v1"
DEFINITION: Json = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": f"brokers.{GROUP}"},
    "spec": {
        "group": GROUP,
        "scope": "Namespaced",
        "names": {"kind": "Broker", "plural": "brokers"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}


def edit_broker(stage: Stage, spec: Json) -> None:
    """A user edits the Broker, and the operator writes its StatefulSet."""
    broker = {"apiVersion": API_VERSION, "kind": "Broker", "metadata": {"name": "events"}, "spec": spec}
    stage.apply(broker)
    uid = stage.kubectl("get", "broker/events", "--output=jsonpath={.metadata.uid}")
    objects = nats(stage)
    for item in objects:
        owner = {"apiVersion": API_VERSION, "kind": "Broker", "name": "events", "uid": uid, "controller": True}
        item["metadata"]["ownerReferences"] = [owner]
    objects[0]["spec"]["template"]["spec"]["containers"][0]["args"] += spec["flags"]
    stage.apply(*objects, manager="broker-operator")


def report(stage: Stage, is_ready: bool, reason: str, message: str = "") -> None:
    generation = int(stage.kubectl("get", "broker/events", "--output=jsonpath={.metadata.generation}"))
    ready = {"type": "Ready", "status": str(is_ready), "reason": reason, "message": message}
    status = {"observedGeneration": generation, "conditions": [ready | {"lastTransitionTime": now()[:19] + "Z"}]}
    stage.patch("broker/events", {"status": status}, "--subresource=status", manager="broker-operator")


def broker(stage: Stage) -> None:
    """Installs a Broker beside a workload that takes the harmless change."""
    stage.add(*exporter(stage))
    stage.install()
    edit_broker(stage, {"flags": []})
    report(stage, True, "Reconciled")
