"""Rewrites the links of an HTML page that is served below another path, as by `…/services/web/proxy/`.

    <a href="/x">, page below /api/v1/namespaces/default/services/web/proxy
    ─► <a href="/api/v1/namespaces/default/services/web/proxy/x">

Relative links and links to other hosts stay as they are. Comments, scripts and styles are not changed. The scanner
reads each character a constant number of times, because the page comes from a pod.
"""

import re
from collections.abc import Callable, Iterator
from html import escape, unescape
from urllib.parse import urlunsplit

from k8sfromscratch.api.urls import urlsplit

_LINKS = {
    "a": "href", "applet": "codebase", "area": "href", "audio": "src", "base": "href", "blockquote": "cite",
    "body": "background", "button": "formaction", "command": "icon", "del": "cite", "embed": "src", "form": "action",
    "frame": "longdesc src", "head": "profile", "html": "manifest", "iframe": "longdesc src",
    "img": "longdesc src usemap", "input": "src usemap formaction", "ins": "cite", "link": "href",
    "object": "classid codebase data usemap", "q": "cite", "script": "src", "source": "src", "video": "poster src",
}  # fmt: skip
"""The attributes of each element that have a URL (HTML 4.01 §B, HTML5)."""

_NAME = re.compile(r"[a-zA-Z][^\s/>]{0,63}")
_ATTRIBUTE = re.compile(r"""[\s/]*+([^\s/>=]+)(?:\s*+=\s*+(?:"([^"]*+)"|'([^']*+)'|([^\s>"'][^\s>]*)))?""")
_RAW_END = {name: re.compile(f"</{name}", re.IGNORECASE) for name in ("script", "style", "textarea", "title")}


def rewrite_links(page: str, rewrite: Callable[[str], str]) -> Iterator[str]:
    """Yields the parts of the page with changed links. `rewrite` receives the URL of each link and returns the new one.

    The result can be hundreds of times as long as the page.
    """
    copied = position = 0
    while (start := page.find("<", position)) >= 0:
        if page.startswith("<!--", start):
            end = page.find("-->", start + 4)
            if end < 0:
                break
            position = end
            continue
        name = _NAME.match(page, start + 1)
        if name is None:
            position = start + 1
            continue
        element, position = name[0].lower(), name.end()
        links = _LINKS.get(element, "").split()
        while (attribute := _ATTRIBUTE.match(page, position)) is not None:
            position = attribute.end()
            group = attribute.lastindex or 1
            if group > 1 and attribute[1].lower() in links:
                try:
                    old = unescape(attribute[group])
                except ValueError:  # Python converts no number with thousands of digits
                    continue
                new = rewrite(old)
                if new != old:
                    yield page[copied : attribute.start(group)] + escape(new)
                    copied = attribute.end(group)
        if element in _RAW_END:
            raw_end = _RAW_END[element].search(page, position)
            if raw_end is None:
                break
            position = raw_end.start() + 1
    yield page[copied:]


def proxied_url(url: str, prefix: str, hosts: frozenset[str]) -> str:
    """Adds the proxy's path `prefix` to a link of the page, if the link leads to the server of the page.

    `hosts` contains the names and addresses of this server, with their ports.
    """
    try:
        parts = urlsplit(url)
    except ValueError:
        return url
    if not parts.path.startswith("/") or (parts.netloc and parts.netloc not in hosts):
        return url
    path = parts.path if parts.path.startswith(prefix) else prefix + parts.path
    return urlunsplit(("", "", path, parts.query, parts.fragment))
