"""Overlapping rows in the layouts that forecasters and recommenders use, with the oldest row first."""

from collections.abc import Callable
from typing import Any

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

Rows = dict[str, Any]
ROWS, HISTORY = 1000, 16


def build_series(steps: int, channels: int = 1, seed: int = 0) -> Any:
    """Return a noisy daily cycle, as steps × channels."""
    noise = np.random.default_rng(seed).normal(size=(steps, channels))
    return (np.sin(np.arange(steps) * np.pi / 12)[:, None] + 0.3 * noise).astype(np.float32)


def cut(series: Any, horizon: int, stride: int = 1) -> Rows:
    """Return windows as rows × channels × steps."""
    windows = sliding_window_view(series, HISTORY + horizon, axis=0)[::stride]
    return {"x": windows[..., :HISTORY].copy(), "y": windows[..., HISTORY:].copy()}


def forecast(seed: int = 0, *, horizon: int = 6, stride: int = 1, channels: int = 1, rows: int = ROWS) -> Rows:
    windows = cut(build_series((rows - 1) * stride + HISTORY + horizon, channels, seed), horizon, stride)
    return windows if channels > 1 else {name: values[:, 0] for name, values in windows.items()}


def _time_first(seed: int) -> Rows:
    return {name: values.swapaxes(1, 2) for name, values in forecast(seed, channels=3).items()}


def _one_channel_with_calendar(seed: int) -> Rows:
    rows = _time_first(seed)
    hours = (np.arange(ROWS)[:, None] + np.arange(HISTORY)) % 24
    return {"hours": hours, "x": rows["x"], "y": rows["y"][:, 0, -1]}


def _lags(seed: int) -> Rows:
    rows = forecast(seed, horizon=1)
    return {"x": rows["x"][:, ::-1], "y": rows["y"]}


def _lags_among_features(seed: int) -> Rows:
    rows = _lags(seed)
    return rows | {"x": np.hstack([build_series(ROWS, 2, seed + 9), rows["x"][:, :3], rows["x"].mean(1)[:, None]])}


def _direction(seed: int) -> Rows:
    rows = forecast(seed, horizon=1)
    return {"x": rows["x"], "y": (rows["y"][:, 0] > rows["x"][:, -1]).astype(np.uint8)}


def _centered_inputs(seed: int) -> Rows:
    rows = forecast(seed)
    return rows | {"x": rows["x"] - rows["x"].mean(axis=1, keepdims=True)}


def _counts(seed: int) -> Rows:
    rows = cut(np.random.default_rng(seed).poisson(2, (ROWS + HISTORY + 5, 1)), 6)
    return {name: values[:, 0].astype(np.float32) for name, values in rows.items()}


def _panel(seed: int, axis: int) -> Rows:
    stores = [forecast(100 * seed + store, rows=ROWS // 10) for store in range(10)]
    return {name: np.stack([rows[name] for rows in stores], axis).reshape(ROWS, -1) for name in ("x", "y")}


def _clicks(seed: int, *, pads_end: bool, is_by_time: bool = False) -> Rows:
    """Return each user's history before each click."""
    random, rows = np.random.default_rng(seed), []
    for _ in range(ROWS // 20):
        items, times = 1 + random.zipf(1.2, 21) % 300, np.sort(random.random(21))
        for step in range(1, 21):
            history = items[:step][-HISTORY:]
            gap = HISTORY - len(history)
            rows.append((times[step], np.pad(history, (0, gap) if pads_end else (gap, 0)), items[step]))
    if is_by_time:
        rows.sort(key=lambda row: row[0])
    return {"x": np.stack([row[1] for row in rows]), "y": np.array([row[2] for row in rows])}


LAYOUTS: dict[str, Callable[[int], Rows]] = {
    "many steps": forecast,
    "one step": lambda seed: forecast(seed, horizon=1),
    "two steps": lambda seed: forecast(seed, horizon=2),
    "stride of 5": lambda seed: forecast(seed, horizon=12, stride=5),
    "day ahead": lambda seed: forecast(seed, horizon=HISTORY, stride=HISTORY),
    "time last": lambda seed: forecast(seed, channels=3),
    "time first": _time_first,
    "one channel with a calendar": _one_channel_with_calendar,
    "lags": _lags,
    "lags among features": _lags_among_features,
    "direction": _direction,
    "centered inputs": _centered_inputs,
    "counts": _counts,
    "store by store": lambda seed: _panel(seed, 0),
    "day by day": lambda seed: _panel(seed, 1),
    "clicks": lambda seed: _clicks(seed, pads_end=False),
    "clicks padded at the end": lambda seed: _clicks(seed, pads_end=True),
    "clicks by time": lambda seed: _clicks(seed, pads_end=True, is_by_time=True),
}
