from tests.support.cluster.apiserver.fixtures import api_server

__all__ = ["api_server"]
