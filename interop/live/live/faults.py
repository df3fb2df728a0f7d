"""What a fault is, and how it is played in any system."""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, Literal, Protocol, TypeVar

from .system import Json, log, now

# How long a fault lasts before its repair, unless it needs longer to show.
FAULT_SECONDS = 210
# The pause between a harmless change and the fault.
HARMLESS_SECONDS = 30
# The pause between two faults of nodes. Nodes that fail within a shorter time are rightly one incident.
NODE_FAULT_PAUSE_SECONDS = 150
NODE_FAULT_TURN = threading.Lock()

Age = Literal["old", "new", "broken"]


class Stage(Protocol):
    """The namespace of one fault, and the application in it."""

    def install(self) -> None: ...

    def wait_until_healthy(self) -> None: ...

    def change_harmlessly(self) -> None: ...

    def first_failure(self, since: str) -> str | None:
        """When the system's own command line first showed a failure."""


S = TypeVar("S", bound=Stage)
Repair = Callable[[], object]


def in_turn(*steps: Repair) -> Repair:
    return lambda: [step() for step in steps]


@dataclass(frozen=True)
class Fault(Generic[S]):
    """The expected answer is one incident, which opens during the fault and ends after the repair."""

    name: str
    description: str
    # Prepares the application before its installation.
    application: Callable[[S], None]
    # Breaks the application, and returns the repair.
    play: Callable[[S], Repair]
    # The objects of which the first cause must be one, as KIND/NAME. Empty if no recorded event is the cause.
    causes: tuple[str, ...]
    # The report or the page that describes this kind of fault.
    origin: str
    # Old applications are installed before tidings starts, and broken ones have failed by then.
    age: Age
    # The nodes that only this fault uses.
    nodes: tuple[str, ...]
    seconds: int
    # Whether it was written after the rules, which have not been adapted to it.
    is_held_out: bool


class Catalogue(Generic[S]):
    def __init__(self, is_held_out: bool = False) -> None:
        self.is_held_out = is_held_out
        self.faults: list[Fault[S]] = []

    def fault(
        self,
        application: Callable[[S], None],
        causes: str,
        origin: str,
        age: Age = "old",
        nodes: str = "",
        seconds: int = FAULT_SECONDS,
    ) -> Callable[[Callable[[S], Repair]], None]:
        """Registers a function, whose name is that of the fault and of its namespace."""

        def register(play: Callable[[S], Repair]) -> None:
            name, description = play.__name__.replace("_", "-"), play.__doc__ or ""
            causes_, nodes_ = tuple(causes.split()), tuple(nodes.split())
            self.faults.append(
                Fault(name, description, application, play, causes_, origin, age, nodes_, seconds, self.is_held_out)
            )

        return register


class Performance(Generic[S]):
    """One run of a fault."""

    def __init__(self, fault: Fault[S], stage: S) -> None:
        self.fault, self.stage = fault, stage
        self.repair: Repair | None = None
        self.began = ""

    def prepare(self) -> None:
        """Does what precedes the start of tidings."""
        if self.fault.age != "new":
            self.install()
        if self.fault.age == "broken":
            self.begin()

    def install(self) -> None:
        self.fault.application(self.stage)
        self.stage.install()
        self.stage.wait_until_healthy()

    def begin(self) -> Repair:
        if self.fault.nodes:
            NODE_FAULT_TURN.acquire()
            turn = threading.Timer(NODE_FAULT_PAUSE_SECONDS, NODE_FAULT_TURN.release)
            turn.daemon = True
            turn.start()
        log(self.fault.name, "breaks")
        self.began = now()
        self.repair = self.fault.play(self.stage)
        return self.repair

    def play(self) -> Json:
        """Returns the label of the fault."""
        fault, stage = self.fault, self.stage
        if fault.age == "new":
            self.install()
        if not self.repair:
            stage.change_harmlessly()
            stage.wait_until_healthy()
            time.sleep(HARMLESS_SECONDS)
        repair = self.repair or self.begin()
        time.sleep(fault.seconds)
        visible, repaired = stage.first_failure(self.began), now()
        log(fault.name, "is repaired")
        repair()
        stage.wait_until_healthy()
        log(fault.name, "is healthy")
        return {
            "name": fault.name,
            "description": fault.description,
            "origin": fault.origin,
            "age": fault.age,
            "held_out": fault.is_held_out,
            "nodes": fault.nodes,
            "causes": fault.causes,
            "began": self.began,
            "visible": visible,
            "repaired": repaired,
            "healthy": now(),
        }
