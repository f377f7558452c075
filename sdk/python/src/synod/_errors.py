"""The errors. After each but `Unknown`, the call has certainly written nothing."""


class Error(Exception):
    """Any error of this package."""


class ConditionFailed(Error):
    """A condition does not hold, a group is at another offset, a sum is out of bounds, or the id was aborted."""

    def __init__(self, text: str, number: int = 0) -> None:
        super().__init__(text)
        self.number = number
        """The position of the condition, from 1, with offsets and then increments last; 0 for an aborted id."""


class AlreadyCommitted(Error):
    """An earlier call of `Client.run` with this id has committed."""


class Refused(Error):
    """The cluster refuses the request, and would do so again."""

    def __init__(self, text: str, code: int = 0) -> None:
        super().__init__(text)
        self.code = code
        """gRPC's status code, such as 5 for a missing topic or file, or 7 for a missing right."""


class Unavailable(Error):
    """No node could carry out the request in time. It is safe to try again."""


class Unknown(Error):
    """The commit may have taken effect, or still may. With an id, it is safe to try again."""
