"""Majority decisions of one set of voters (§5.2) and of the two sets of a joint configuration (§6)."""

from collections.abc import Callable, Collection, Mapping


def majority(voters: Collection[int]) -> int:
    return len(voters) // 2 + 1


def committed(voters: Collection[int], match: Callable[[int], int]) -> int | None:
    """Returns the highest index that a majority has stored, or None (no limit) if there are no voters."""
    if not voters:
        return None
    return sorted((match(each) for each in voters), reverse=True)[majority(voters) - 1]


def joint_committed(incoming: Collection[int], outgoing: Collection[int], match: Callable[[int], int]) -> int:
    """Returns the highest index that a majority of each of the two sets has stored."""
    found = [index for index in (committed(incoming, match), committed(outgoing, match)) if index is not None]
    return min(found, default=0)


def vote_result(voters: Collection[int], votes: Mapping[int, bool]) -> bool | None:
    """Returns True if the election is won, False if it is lost, None if it is undecided.

    An empty set of voters counts as won, so that only the other set of a joint configuration decides.
    """
    if not voters:
        return True
    yes = sum(votes.get(each) is True for each in voters)
    no = sum(votes.get(each) is False for each in voters)
    if yes >= majority(voters):
        return True
    return False if len(voters) - no < majority(voters) else None


def joint_vote_result(incoming: Collection[int], outgoing: Collection[int], votes: Mapping[int, bool]) -> bool | None:
    halves = vote_result(incoming, votes), vote_result(outgoing, votes)
    if False in halves:
        return False
    return None if None in halves else True
