"""Converts a pipeline's own row-wise pandas and numpy code by tracing it.

The code is called once with a `Proxy` in place of its DataFrame or array. Each column of the proxy is a `Symbol`, and
each pandas or numpy call that the code makes adds ops to the graph.

    trace       calls the code, and compares the traced columns with those that it returns for real rows
    api/        one small registered function for each supported method and function of pandas and numpy
    proxy       the object that the code sees, which looks those functions up
    blocks      the columns behind a proxy, and broadcasting
    operations  arithmetic and conditions on one column, in `numbers`, `dates` and `choices`
    symbols     the kinds of column
"""

from zarathustra.sdk.converters.tracing.trace import trace_function

__all__ = ["trace_function"]
