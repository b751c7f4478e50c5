"""The website's response to the download of a winner whose key is not published yet."""

from types import SimpleNamespace

import pytest

from services.portal.sealed_models import require_key
from zarathustra.core.errors import Retry
from zarathustra.runtime.web.problems import describe_problem


def test_visitor_is_told_to_wait_for_the_key_and_not_to_pin_files():
    with pytest.raises(Retry) as caught:
        require_key(SimpleNamespace(key=None, is_secret=True))

    problem = describe_problem(caught.value.reason, 503, caught.value.message)
    assert problem.reason == "no_key"
    assert problem.detail.endswith("must still publish its key. Try again later.")
