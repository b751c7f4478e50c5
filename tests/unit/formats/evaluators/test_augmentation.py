"""Tests that each data augmentation does what the evaluator declares, independently for each sample."""

import hashlib
from collections.abc import Mapping

import numpy as np
import pytest
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators.augmentation import add_margin, parse_augmentations

SAMPLES = 200
EVERY_CHANGE = (
    {"change": "shift", "by": 2},
    {"change": "crop", "by": 3},
    {"change": "flip"},
    {"change": "noise", "std": 0.5},
    {"change": "mix", "share": 0.25},
)


def draw_images(height: int = 4, width: int = 5) -> NDArray[np.float64]:
    """Return images whose pixel values are all distinct and non-zero."""
    shape = (SAMPLES, 1, height, width)
    return 1.0 + np.arange(np.prod(shape), dtype=np.float64).reshape(shape)


def change(values: NDArray[np.float64], *changes: Mapping[str, object]) -> NDArray[np.float64]:
    random = np.random.Generator(np.random.Philox(key=7))
    for one in parse_augmentations(list(changes)):
        values = one.apply(random, values)
    return values


def test_shift_moves_each_image_independently_and_pads_with_zeros() -> None:
    images = draw_images()
    moved = change(images, {"change": "shift", "by": 2})
    seen = set()
    for before, after in zip(images[:, 0], moved[:, 0], strict=True):
        padded = np.pad(before, 2)
        fitting = [(y, x) for y in range(5) for x in range(5) if np.array_equal(padded[y : y + 4, x : x + 5], after)]
        assert len(fitting) == 1
        seen.update(fitting)
    assert len(seen) == 25  # 5 × 5 shifts, including both extremes


def test_crop_cuts_a_window_at_a_random_position() -> None:
    images = draw_images(6, 7)
    windows = change(images, {"change": "crop", "by": 2})
    assert windows.shape == (SAMPLES, 1, 4, 5)
    corners = {
        tuple(np.argwhere(image[0] == window[0, 0, 0])[0]) for image, window in zip(images, windows, strict=True)
    }
    assert corners == {(y, x) for y in range(3) for x in range(3)}
    np.testing.assert_array_equal(windows[:, 0, 1, 1] - windows[:, 0, 0, 0], 8)  # rows and columns stay in order


def test_flip_mirrors_about_half_of_the_images() -> None:
    images = draw_images()
    flipped = change(images, {"change": "flip"})
    is_mirrored = (flipped == images[..., ::-1]).all(axis=(1, 2, 3))
    is_same = (flipped == images).all(axis=(1, 2, 3))
    assert (is_mirrored ^ is_same).all()
    assert 60 < is_mirrored.sum() < 140


def test_noise_has_the_declared_standard_deviation() -> None:
    added = change(np.zeros((SAMPLES, 50)), {"change": "noise", "std": 3.0})
    assert abs(added.mean()) < 0.1
    assert abs(added.std() - 3.0) < 0.1


def test_mixed_sample_is_mostly_the_original_sample() -> None:
    own = np.eye(SAMPLES)
    mixed = change(own, {"change": "mix", "share": 0.4})
    assert (np.diag(mixed) >= 0.6).all()
    np.testing.assert_allclose(mixed.sum(axis=1), 1)
    assert np.diag(mixed).min() < 0.62


def test_crop_and_shift_of_1d_data_use_only_the_last_axis() -> None:
    sequences = draw_images()[:, 0]  # channels × length
    cut = change(sequences, {"change": "crop", "by": 2})
    assert cut.shape == (SAMPLES, 4, 3)
    assert change(sequences[:, 0], {"change": "shift", "by": 1}).shape == (SAMPLES, 5)


@pytest.mark.parametrize(("shape", "expected"), [((1, 8, 8), (1, 13, 13)), ((3, 8), (3, 13)), ((8,), (13,)), ((), ())])
def test_crop_margins_enlarge_the_stored_shape(shape: tuple[int, ...], expected: tuple[int, ...]) -> None:
    changes = parse_augmentations([{"change": "crop", "by": 2}, {"change": "flip"}, {"change": "crop", "by": 3}])
    assert add_margin(shape, changes) == expected


def test_augmentation_with_a_fixed_key_is_bit_reproducible() -> None:
    """Official scores depend on these bits, so a change would make operators on different versions disagree."""
    changed = change(draw_images(7, 8) / 7, *EVERY_CHANGE)
    assert hashlib.sha256(changed.tobytes()).hexdigest()[:16] == "1f2ffba7efc35265"


@pytest.mark.parametrize(
    "wrong",
    [
        {"change": "rotate", "by": 1},
        {"change": ["shift"], "by": 1},
        {"change": "shift"},
        {"change": "shift", "by": 0},
        {"change": "shift", "by": 65},
        {"change": "crop", "by": 1.0},
        {"change": "crop", "by": True},
        {"change": "flip", "by": 1},
        {"change": "noise", "std": 0},
        {"change": "noise", "std": 1e7},
        {"change": "mix", "share": 0.6},
        {"change": "mix", "share": "0.1"},
        "flip",
    ],
)
def test_invalid_augmentation_is_rejected(wrong: object) -> None:
    with pytest.raises(Invalid):
        parse_augmentations([wrong])


def test_too_many_augmentations_are_rejected() -> None:
    with pytest.raises(Invalid):
        parse_augmentations([{"change": "flip"}] * 9)
