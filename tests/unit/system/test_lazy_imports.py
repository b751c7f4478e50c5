"""Tests of completing lazy imports. They play Python 3.15, whose `sys.lazy_modules` names what is deferred."""

import sys

from zarathustra.system.lazy_imports import complete_lazy_imports


def test_deferred_modules_are_imported_with_those_that_they_defer(tmp_path, monkeypatch):
    (tmp_path / "deferred_first.py").write_text("import sys; sys.lazy_modules.add('deferred_second')")
    (tmp_path / "deferred_second.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "lazy_modules", {"deferred_first", "heapq.nlargest"}, raising=False)
    complete_lazy_imports()
    assert all(sys.modules.pop(name) for name in ("deferred_first", "deferred_second"))
