"""Converts a pipeline's own row-wise pandas and numpy code by tracing it.

The code is called once with a `Proxy` in place of its DataFrame or array. Each column of the proxy is a `Symbol`, and
each pandas or numpy call that the code makes adds ops to the graph.

    trace         calls the code on the features of a pipeline, which `frames` turns into symbols and back
    comparison    checks the traced columns against the real ones; `new_texts` tries unseen categories
    api/          one small registered function for each supported method and function
    interception  routes `pd.cut`, `int` and other calls that would reject a proxy to those functions
    proxy         the object that the code sees, which looks those functions up
    paths         `if` and `except` in code for one cell or row
    blocks        the columns behind a proxy, and broadcasting
    operations    arithmetic and conditions on one column, by its kind: `choices`, `texts`, `numbers` with `accuracy`,
                  and `dates` with `date_parts`, `offsets` and `zones`
    symbols       the kinds of column
"""

from zarathustra.converters.tracing.trace import trace_function

__all__ = ["trace_function"]
