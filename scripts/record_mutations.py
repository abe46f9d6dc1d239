"""Sends objects with one wrong field to upstream's kube-apiserver, and saves which ones it rejects.

    KFS_UPSTREAM_APISERVER=DIRECTORY/bin/kube-apiserver python scripts/record_mutations.py [MESSAGES]

`record_answers.py` describes the binary. Run this after `record_objects.py`. The optional file MESSAGES gets upstream's
message for each rejected object, which helps to write a missing rule.
"""

import sys
import tempfile
from pathlib import Path

import orjson

from scripts.record_objects import Recorder
from tests.support.recorded import generated
from tests.support.recorded.generated import path_of
from tests.support.recorded.mutations import ACCEPTED, VERDICTS, digest, list_mutations, read_verdict
from tests.support.recorded.upstream import run_upstream


def main(messages_file: str = "") -> None:
    mutations = list_mutations()
    verdicts: dict[str, object] = {"digest": digest(mutations)}
    messages = {}
    with tempfile.TemporaryDirectory() as directory, run_upstream(Path(directory)) as port:
        recorder = Recorder(port)
        recorder.create_all(generated.load_seeds().prepared)
        for kind, name, sent in mutations:
            status, answer = recorder.send("POST", f"{path_of(kind)}?dryRun=All", sent)
            if (verdict := read_verdict(status, answer)) != ACCEPTED:
                verdicts[name], messages[name] = verdict, answer["message"]
    lines = (orjson.dumps({name: verdict})[1:-1] for name, verdict in verdicts.items())
    VERDICTS.write_bytes(b"{\n" + b",\n".join(lines) + b"\n}\n")
    if messages_file:
        Path(messages_file).write_bytes(orjson.dumps(messages, option=orjson.OPT_INDENT_2))
    print(f"{len(mutations)} objects, {len(messages)} rejected")


if __name__ == "__main__":
    main(*sys.argv[1:])
