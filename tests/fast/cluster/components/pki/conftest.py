from tests.fast.cluster.components.apiserver.conftest import api_server

__all__ = ["api_server"]
