"""Tests the page without a cluster. The guide "Run a local program in the cluster" runs the server in one."""

from web import build_page


def test_the_page_has_the_greeting_and_the_prices(tmp_path, monkeypatch):
    (tmp_path / "etc/web").mkdir(parents=True)
    (tmp_path / "etc/web/greeting").write_text("Hello")
    monkeypatch.setenv("KFS_ROOT", str(tmp_path))
    monkeypatch.setenv("POD_NAMESPACE", "shop")
    monkeypatch.setenv("PRICES_URL", "data:,Tea costs 4")
    assert build_page() == "Hello to shop. Tea costs 4"
