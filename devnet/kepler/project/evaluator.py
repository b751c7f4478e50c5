from zarathustra.formats.versions import EVALUATOR_7
"""Find a planet's position on its orbit from the time and the orbit's eccentricity."""

import numpy as np


def generate(rng: np.random.Generator, n: int) -> tuple[np.ndarray, np.ndarray]:
    angle, eccentricity = rng.uniform(0, np.pi, n), rng.uniform(0, 0.9, n)
    return np.stack([angle - eccentricity * np.sin(angle), eccentricity], axis=1), angle


def evaluate(model, rng):
    """Return the model's MAE on new samples."""
    import numpy as np

    from zarathustra.scoring.metrics import EXACT_LOSSES, WHOLE_ROUND

    *inputs, target = generate(rng, 2048)
    count, outputs = len(target), model(*inputs).reshape(-1, 1)
    outputs, target = outputs, np.asarray(target, float).reshape(len(outputs), -1)
    return (abs(outputs - target)).reshape(count, -1).mean(axis=1)


# --- Added by zarathustra.create_continuous. Operators read these settings, and call the last function. ---
ZARATHUSTRA_SCORE = {"name": "MAE", "best": 0.0, "scale": 2000.0, "goal": 0.0005}
_globals_of_owner = globals().copy()
SAMPLES = 2048
CALLS = 1
TRAINING_LOSS = "squared error"
globals().update(_globals_of_owner)  # the settings are read from the text, so the code above keeps its own values


def _scaled_losses(model, rng, *, own_evaluate=evaluate):
    """Return each sample's distance from the best value, times the scale."""
    global evaluate
    import numpy as _np

    published, evaluate = evaluate, own_evaluate  # it may refer to itself
    try:
        result = own_evaluate(model, rng)
    finally:
        evaluate = published
    values = _np.array(result[ZARATHUSTRA_SCORE["name"]] if isinstance(result, dict) else result, float, ndmin=1)
    values = values.reshape(len(values), -1).mean(axis=1)
    return (values - ZARATHUSTRA_SCORE["best"]) * ZARATHUSTRA_SCORE["scale"]


def evaluate(model, rng):
    import numpy as _np

    return -_np.arcsinh(_scaled_losses(model, rng).mean())
