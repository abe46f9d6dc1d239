"""The fixtures of this folder."""

from tests.support.cluster.apiserver.custom_fixtures import crontab, definition, establish, with_crontabs

__all__ = ["crontab", "definition", "establish", "with_crontabs"]
