"""Plays an episode on both programs, compares them, and shrinks each difference."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from accepted import explain
from calls import Call, Difference, Episode, Json, Reply, Step
from clusters import Cluster, Watcher, until

STATE_PATHS = (
    "agent/services",
    "agent/checks",
    "catalog/nodes",
    "catalog/node/n1",
    "catalog/node/n2",
    "catalog/node/n3",
    "catalog/node/client",
    "health/state/any",
    "session/list",
    "kv/?recurse",
    "query",
)


def mismatches(ours: Json, expected: Json, place: str = "") -> Iterator[tuple[str, Json, Json]]:
    if ours == expected:
        return
    if isinstance(ours, dict) and isinstance(expected, dict):
        for key in sorted(ours.keys() | expected.keys()):
            shown = "*" if re.search("(?i)web|db|disk", key) else key
            yield from mismatches(ours.get(key), expected.get(key), f"{place}.{shown}")
    elif isinstance(ours, list) and isinstance(expected, list):
        if len(ours) == len(expected) and isinstance(ours[0], dict):
            for one, other in zip(ours, expected):
                yield from mismatches(one, other, place)
        else:
            surplus = [it for it in ours if it not in expected], [it for it in expected if it not in ours]
            yield place + "[]", *(surplus if any(surplus) else (ours, expected))
    else:
        yield place or ".", ours, expected


class Tester:
    def __init__(self, ours: Cluster, theirs: Cluster | None, timeout: float) -> None:
        self.ours, self.theirs, self.timeout = ours, theirs, timeout
        self.clusters = [ours, theirs] if theirs else [ours]
        self.counts: Counter[str] = Counter()

    def is_accepted(self, difference: Difference, write: Call, nodes: Json, has_changed_rows: bool) -> bool:
        reason = explain(difference, write, nodes, has_changed_rows, lambda call: self.ours.ask(call).body)
        if reason:
            self.counts[f"left out: {reason}"] += 1
        return bool(reason)

    def row_indexes(self) -> list[int]:
        """The indexes of ours that rise exactly when a node or an instance changes."""
        return [self.ours.ask(Call("server", "GET", f"catalog/{it}")).index for it in ("nodes", "services")]

    def compare(self, kind: str, calls: Sequence[Call]) -> list[list[Difference]]:
        """The differences for each call."""
        pending = [[cluster.begin(call) for cluster in self.clusters] for call in calls]
        return [self.judge(kind, call, [wait() for wait in waits]) for call, waits in zip(calls, pending)]

    def judge(self, kind: str, call: Call, replies: list[Reply]) -> list[Difference]:
        if not self.theirs:
            return []
        self.counts[f"compared: {kind}"] += 1
        ours, theirs = replies
        if ours.status != theirs.status:
            return [Difference(kind, call, f"status {ours.status}/{theirs.status}", ours.body, theirs.body)]
        if ours.status >= 400 and isinstance(ours.body, str):
            return []
        found = mismatches(self.ours.normal(ours.body), self.theirs.normal(theirs.body))
        # In DNS, another answer section explains the sections that follow.
        return [Difference(kind, call, *it) for it in found][: 1 if call.is_dns else None]

    def compare_state(self) -> list[Difference]:
        calls = [Call("client" if "agent" in it else "server", "GET", it) for it in STATE_PATHS]
        return [it for found in self.compare("state", calls if self.theirs else []) for it in found]

    def lag(self, cluster: Cluster, call: Call, show: Callable[[], Reply]) -> list[Difference]:
        """How a view still differs from the leader when it has had time to follow."""
        found: list[tuple[str, Json, Json]] = []

        def agrees() -> bool:
            wait = cluster.begin(call.at_leader())
            shown, wanted = show(), wait()
            bodies = [it.body if cluster is self.ours else cluster.normal(it.body) for it in (shown, wanted)]
            found[:] = [*mismatches(shown.status, wanted.status, ".status"), *mismatches(*bodies)]
            if "cached" in call.path:
                found.extend(mismatches(shown.is_filtered, wanted.is_filtered, ".filtered"))
            return not found

        self.counts["compared: view"] += 1
        until(agrees, self.timeout)
        return [Difference("view", call, *it) for it in found[:1]]

    def check_watchers(self, group: Sequence[Watcher]) -> list[Difference]:
        ours, theirs = group[0], group[-1]
        found = self.lag(self.ours, ours.call, ours.latest)
        theirs.latest()
        if found and self.theirs and not self.lag(self.theirs, theirs.call, theirs.latest):
            found = [replace(found[0], kind="wake")]
        elif ours.wakes and not ours.changes and not until(lambda: theirs.latest() and theirs.wakes, 0.1):
            found = [Difference("wake", ours.call, "without a change", "wakes", "waits")]
        if ours.changes:
            # An agent may need several writes for one request, and the watcher may have returned between them.
            ours.settled = self.ours.ask(ours.call.at_leader()).index
        for watcher in group:
            watcher.wakes = watcher.changes = 0
        return found

    def play(self, episode: Episode) -> Iterator[tuple[int, Difference]]:
        """The differences, each with the number of steps until it showed."""
        for cluster in self.clusters:
            cluster.reset()
        groups = [[Watcher(cluster, call) for cluster in self.clusters] for call in episode.watched]
        watchers, cached = [it for group in groups for it in group], list(episode.cached)
        for call in cached:
            self.ours.ask(call)
        was_checked = False
        try:
            for count, step in enumerate(episode.steps, 1):
                if step.is_checked and not was_checked and self.theirs:
                    if any(map(diverges, self.compare_state())):
                        return
                    for group in groups:
                        self.check_watchers(group)
                for cluster in self.clusters:
                    cluster.old_index = cluster.top_index
                nodes = self.ours.ask(Call("server", "GET", "catalog/nodes")).body
                indexes = self.row_indexes()
                written, was_checked = self.compare("write", [step.write])[0], step.is_checked
                if not step.is_checked:
                    for watcher in watchers:
                        watcher.latest()
                    continue
                self.ours.resume()
                state = self.compare_state()
                # A difference in the state explains those in its reads.
                parted = list(filter(diverges, state))
                is_refused = any("status" in it.place for it in written)
                batches = [written if is_refused or not parted else [], [] if is_refused else parted or state]
                if all(it.place.endswith("Index") and not diverges(it) for it in state):
                    batches += self.compare("read", step.reads)
                for group in [] if parted else list(groups):
                    batches.append(self.check_watchers(group))
                    # An outdated watcher would differ after every further step, but one that woke for nothing is current.
                    if any(it.place != "without a change" for it in batches[-1]):
                        groups.remove(group)
                for call in list(cached):
                    batches.append(self.lag(self.ours, call, partial(self.ours.ask, call)))
                    if batches[-1]:
                        cached.remove(call)
                context = step.write, nodes, indexes != self.row_indexes()
                for batch in batches:
                    if first := next((it for it in batch if not self.is_accepted(it, *context)), None):
                        yield count, first
                if parted:
                    return
        finally:
            for watcher in watchers:
                watcher.connection.close()

    def shrink(self, writes: list[Call], difference: Difference) -> tuple[list[Call], Difference] | None:
        """The fewest operations and fields that show a difference; None if it does not repeat."""
        call = difference.call
        is_view = difference.kind in ("view", "wake")
        is_cached = is_view and (call.is_dns or "cached" in call.path)

        def keeps(trial: list[Call]) -> bool:
            nonlocal writes, difference
            last = Step(trial[-1], (call,) * (difference.kind == "read"))
            steps = (*[Step(it, is_checked=False) for it in trial[:-1]], last)
            episode = Episode(steps, (call,) * (is_view and not is_cached), (call,) * is_cached)
            same = [it for _, it in self.play(episode) if it.signature == difference.signature]
            if same:
                writes, difference = trial, same[0]
            return bool(same)

        if not keeps(writes):
            return None
        size = len(writes)
        while size := size // 2:
            for start in reversed(range(0, len(writes), size)):
                if rest := writes[:start] + writes[start + size :]:
                    keeps(rest)
        for at in range(len(writes)):
            tried = 0
            while bodies := list(simpler(writes[at].body))[tried:]:
                tried += not keeps([*writes[:at], replace(writes[at], body=bodies[0]), *writes[at + 1 :]])
        return writes, difference


def diverges(difference: Difference) -> bool:
    """Whether later operations could act differently."""
    return not difference.place.endswith(("ModifyIndex", "CreateIndex", "ServiceTags", "ServiceName"))


def simpler(value: Json) -> Iterator[Json]:
    """The value without one optional part."""
    required = {
        "Node",
        "Address",
        "Verb",
        "Key",
        "Name",
        "Service",
        "ID",
        "CheckID",
        "TTL",
        "LockDelay",
        "Type",
        "Passing",
    }
    if isinstance(value, dict):
        for key, it in value.items():
            is_optional = key not in required or key == "Service" and {"Node", "Address"} <= value.keys()
            if is_optional and len(value) > 1 and not ("Verb" in value and key == "Check"):
                yield {name: other for name, other in value.items() if name != key}
            yield from (value | {key: part} for part in simpler(it))
    elif isinstance(value, list):
        for at, it in enumerate(value):
            if len(value) > 1:
                yield value[:at] + value[at + 1 :]
            yield from ([*value[:at], part, *value[at + 1 :]] for part in simpler(it))
