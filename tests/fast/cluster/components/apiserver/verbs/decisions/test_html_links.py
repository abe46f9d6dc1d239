"""Links of pages behind the API's proxy."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.apiserver.decisions.html_links import proxied_url, rewrite_links

PREFIX = "/api/v1/namespaces/default/services/web/proxy"
HOSTS = frozenset({"10.0.0.1:80"})


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("/x?a=1#top", f"{PREFIX}/x?a=1#top"),
        ("/", f"{PREFIX}/"),
        ("x", "x"),
        ("#top", "#top"),
        ("http://10.0.0.1:80/x", f"{PREFIX}/x"),
        ("http://example.com/x", "http://example.com/x"),
        (f"{PREFIX}/x", f"{PREFIX}/x"),
        ("http://[/x", "http://[/x"),
    ],
)
def test_urls(url: str, expected: str) -> None:
    assert proxied_url(url, PREFIX, HOSTS) == expected


@pytest.mark.parametrize(
    ("page", "expected"),
    [
        ('<a href="/x">/x</a>', '<a href="!/x">/x</a>'),
        ("<A class=b HREF='/x' id=c>", "<A class=b HREF='!/x' id=c>"),
        ("<img src=/x.png>", "<img src=!/x.png>"),
        ('<a title="/x" href="?a=1&amp;b=2">', '<a title="/x" href="!?a=1&amp;b=2">'),
        ('<!-- <a href="/x"> --><link href="/y"/>', '<!-- <a href="/x"> --><link href="!/y"/>'),
        (
            '<script src="/s">"<a href=/x>"</script><a href="/y">',
            '<script src="!/s">"<a href=/x>"</script><a href="!/y">',
        ),
        ('a < b <a href="/x', 'a < b <a href="/x'),
    ],
)
def test_pages(page: str, expected: str) -> None:
    assert "".join(rewrite_links(page, lambda url: f"!{url}")) == expected


@given(
    st.lists(st.sampled_from(["<a ", "<", ">", "href", "=", '"', "'", " ", "/x", "<!--", "-->", "<script", "</script"]))
)
def test_a_page_without_changed_links_stays_as_it_is(parts: list[str]) -> None:
    page = "".join(parts)
    assert "".join(rewrite_links(page, lambda url: url)) == page
