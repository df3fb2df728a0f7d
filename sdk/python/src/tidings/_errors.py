"""Exceptions of this package."""


class Error(Exception):
    """Base class of all exceptions of this package."""


class Refused(Error):
    """The agent rejected an event or a parameter as invalid, or an object of its archive is missing or damaged. A
    retry would fail again."""

    def __init__(self, code: str, sentence: str) -> None:
        super().__init__(sentence)
        #: Identifies the kind of error, and does not change between versions.
        self.code = code


class Unavailable(Error):
    """No agent responded in time. An event may have been recorded nevertheless."""


class Gone(Error):
    """A subscription or a question cannot continue at its position, because the next events have expired or the agent
    has another timeline. Start again."""


def too_old(action: str) -> Refused:
    """The error for an agent that would give a wrong answer, because it ignores parameters that it does not know."""
    return Refused("server_too_old", f"the agent is too old to {action}: upgrade the servers and relays")
