"""A part of the workers: a number such as `3`, or a percentage such as `10%`, as in a Deployment's `maxUnavailable`."""

import re
from typing import Annotated, Any

from pydantic import BeforeValidator


def _parse(value: Any) -> int | str:
    """Variables and pyinfra's `--data` have a number as text."""
    text = str(value).strip()
    if re.fullmatch(r"[0-9]{1,9}", text):
        return int(text)
    if (match := re.fullmatch(r"([0-9]{1,3}) ?%", text)) and int(match[1]) <= 100:
        return f"{int(match[1])}%"
    raise ValueError("a whole number such as 3, or a percentage of at most 100 such as 10%, is needed")


Share = Annotated[int | str, BeforeValidator(_parse)]
