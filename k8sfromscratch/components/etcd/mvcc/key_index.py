"""The key index: maps each key to the revisions of its versions, grouped into generations.

A revision is (main, sub): `main` counts writing transactions, `sub` counts the writes within one transaction. A
generation is the life of a key from its creation to its deletion. The deletion is its last revision, the tombstone
(t). A worked example:

    put a          at (1,0)     generations [ [(1,0)] ]
    put a          at (2,0)     generations [ [(1,0), (2,0)] ]
    delete a       at (4,0)     generations [ [(1,0), (2,0), (4,0)t] ]
    put a          at (5,0)     generations [ [(1,0), (2,0), (4,0)t], [(5,0)] ]

    read a at 3    -> (2,0)     the last revision up to 3
    read a at 4    -> None      the key was deleted at 4
    compact to 3   keeps (2,0), because a read at 3 needs it                  [ [(2,0), (4,0)t], [(5,0)] ]
    compact to 4   keeps the tombstone, because a watch from 4 on reports it  [ [(4,0)t], [(5,0)] ]
    compact to 5   drops the whole first generation                           [ [(5,0)] ]

    invariant: no generation is empty. Only the last generation may lack a tombstone; then the key exists.
"""

from bisect import bisect_right
from dataclasses import field

from k8sfromscratch.common.records import mutable_record

Revision = tuple[int, int]


@mutable_record
class Generation:
    created: Revision
    revisions: list[Revision]
    version: int
    """The number of writes in this generation, including those that were compacted."""


@mutable_record
class KeyHistory:
    """The generations of one key, oldest first. `alive` is true if the key exists."""

    generations: list[Generation] = field(default_factory=list)
    alive: bool = False

    def put(self, revision: Revision) -> Generation:
        if not self.alive:
            self.generations.append(Generation(revision, [], 0))
            self.alive = True
        generation = self.generations[-1]
        generation.revisions.append(revision)
        generation.version += 1
        return generation

    def tombstone(self, revision: Revision) -> None:
        """Ends the current generation. In a restored history the tombstone may come first, because the writes before
        it are compacted.
        """
        if not self.alive:
            self.generations.append(Generation(revision, [], 0))
        generation = self.generations[-1]
        generation.revisions.append(revision)
        generation.version += 1
        self.alive = False

    def at(self, main: int) -> Revision | None:
        """Returns the revision that a read at `main` finds, or None if the key did not exist then."""
        if self.alive:
            latest = self.generations[-1].revisions[-1]
            if latest[0] <= main:
                return latest
        for number in range(len(self.generations) - 1, -1, -1):
            generation = self.generations[number]
            ended = not (self.alive and number == len(self.generations) - 1)
            if generation.revisions[0][0] > main:
                continue
            if ended and generation.revisions[-1][0] <= main:
                return None
            return generation.revisions[bisect_right(generation.revisions, (main, 2**62)) - 1]
        return None

    def compact(self, main: int) -> list[Revision]:
        """Removes and returns the revisions that no read or watch from `main` on needs."""
        dropped: list[Revision] = []
        while self.generations:
            generation = self.generations[0]
            ended = not (self.alive and len(self.generations) == 1)
            if ended and generation.revisions[-1][0] < main:
                dropped += generation.revisions
                del self.generations[0]
                continue
            keep_from = max(bisect_right(generation.revisions, (main, 2**62)) - 1, 0)
            dropped += generation.revisions[:keep_from]
            del generation.revisions[:keep_from]
            break
        return dropped

    @property
    def empty(self) -> bool:
        return not self.generations
