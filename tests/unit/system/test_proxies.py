"""The choice of a proxy from the environment's variables."""

import os
from unittest.mock import patch

import pytest
from yarl import URL

from zarathustra.system.proxies import Proxy, UnusableProxyError, find_proxy

FILES = URL("https://cdn.files.example/rows")


def find(url, settings):
    with patch.dict(os.environ, {f"{name}_proxy": value for name, value in settings.items()}, clear=True):
        return find_proxy(url)


def test_proxy_of_the_scheme_comes_before_the_general_one():
    assert find(FILES, {"https": "one:3128", "all": "http://other"}) == Proxy(URL("http://one:3128"))
    assert find(FILES, {"http": "one:3128", "all": "https://other/"}) == Proxy(URL("https://other"))
    assert find(FILES, {"http": "one:3128"}) is None


@pytest.mark.parametrize(
    ("host", "exceptions", "is_direct"),
    [
        ("cdn.files.example", "*", True),
        ("cdn.files.example", "other, FILES.example", True),
        ("cdn.files.example", "*.files.example", True),
        ("files.example", ".files.example:443", True),
        ("files.example", "files.example:80", False),
        ("myfiles.example", "files.example,,10.0.0.0/8", False),
        ("10.1.2.3", "10.0.0.0/8", True),
        ("10.1.2.3", "10.1.2.3:443", True),
        ("11.1.2.3", "10.0.0.0/8,::1", False),
        ("[fd00::5]", "[fd00::5]", True),
    ],
)
def test_no_proxy_lists_domains_ports_and_ranges(host, exceptions, is_direct):
    assert (find(URL(f"https://{host}/"), {"all": "proxy", "no": exceptions}) is None) == is_direct


@pytest.mark.parametrize("password", ["12/s#e@t", "12%2Fs%23e%40t"])
def test_password_is_sent_but_never_shown(password):
    proxy = find(FILES, {"https": f"http://ada:{password}@proxy:3128"})
    assert proxy.headers == {"Proxy-Authorization": "Basic YWRhOjEyL3MjZUB0"}
    assert repr(proxy) == "Proxy(url=URL('http://proxy:3128'))"


@pytest.mark.parametrize("value", ["socks5://ada:secret@proxy", "http://ada:secret", "http://ada:secret@", "http://["])
def test_unusable_value_is_reported_by_its_variable(value):
    with pytest.raises(UnusableProxyError, match="ALL_PROXY") as caught:
        find(FILES, {"all": value})
    assert ("secret" in str(caught.value), caught.value.__context__) == (False, None)
