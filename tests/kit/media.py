"""Labelled sentences and photos for tests."""

from itertools import product
from pathlib import Path
from typing import Final

import numpy as np
import pandas as pd
from PIL import Image

FILLER: Final = ("the", "tea", "box", "came", "on", "time", "and", "tastes", "like", "what", "I", "had", "at", "home")
MOODS: Final = {"bad": ("stale", "awful", "broken"), "good": ("great", "lovely", "fresh")}
ROTATIONS: Final = {"upright": 0, "left": 1, "upside down": 2, "right": 3}


def build_reviews(rows: int, *, seed: int = 0) -> pd.DataFrame:
    """Return reviews of 4 to 11 words, of which one decides the column `label`."""
    random = np.random.default_rng(seed)
    labels = random.choice(list(MOODS), rows)
    words = ([*random.choice(FILLER, random.integers(3, 11)), random.choice(MOODS[label])] for label in labels)
    return pd.DataFrame({"review": [" ".join(random.permutation(one)) for one in words], "label": labels})


def write_stripes(folder: Path, count: int, size: tuple[int, int], *, seed: int = 0) -> Path:
    """Write noisy colour images, whose class is the direction of their stripes. `size` is width and height."""
    random, (rows, columns) = np.random.default_rng(seed), np.indices(size[::-1])
    for number, (name, axis) in product(range(count // 2), {"across": rows, "down": columns}.items()):
        waves = np.sin(axis * random.uniform(0.3, 0.6) + random.uniform(0, 7))[..., None] * random.uniform(30, 60, 3)
        (folder / name).mkdir(parents=True, exist_ok=True)
        pixels = 128 + waves + random.integers(-20, 20, waves.shape)
        Image.fromarray(pixels.astype(np.uint8)).save(folder / name / f"secret-{number}.bmp")
    return folder


def write_rotated_photos(folder: Path, count: int, side: int = 160) -> Path:
    """Write random crops of scikit-learn's two sample photos, whose class is their rotation.

    Colours are swapped and inverted at random, so that the sky's position does not give the class away.
    The photos are by danielbuechele and vultilion on Flickr, under CC BY 2.0.
    """
    from sklearn.datasets import load_sample_images

    random, photos = np.random.default_rng(0), load_sample_images().images
    for number, (name, turns) in product(range(count // len(ROTATIONS)), ROTATIONS.items()):
        photo, size = photos[random.integers(len(photos))], random.integers(side, 2 * side)
        top, left = (random.integers(limit - size) for limit in photo.shape[:2])
        (folder / name).mkdir(parents=True, exist_ok=True)
        pixels = photo[top : top + size, left : left + size, random.permutation(3)] ^ np.uint8(random.choice([0, 255]))
        crop = Image.fromarray(np.rot90(pixels, turns))
        crop.resize((side, side)).save(folder / name / f"{number}.jpg", quality=90)
    return folder
