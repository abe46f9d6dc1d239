"""Checks the provisioner's errors by their codes, so that tests do not depend on the wording of messages."""

import re

from k8sfromscratch.provisioning.codes import Code


def naming(*parts: Code | str) -> str:
    """Returns a regular expression for a message that contains all these codes and facts, in any order.

        with pytest.raises(StepFailed, match=naming(Code.QUORUM_AT_RISK, "master-3")):

    A fact is what the user needs to act: a name, a number, or the advised command.
    """
    texts = [f"[{part.name}]" if isinstance(part, Code) else part for part in parts]
    return r"(?s)\A" + "".join(f"(?=.*{re.escape(text)})" for text in texts)
