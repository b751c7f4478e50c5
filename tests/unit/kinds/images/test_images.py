"""Tests that image folders load as a viewer shows them, in every colour mode and orientation."""

from pathlib import Path

import numpy as np
import pytest
from PIL import Image

from zarathustra.core.errors import Invalid
from zarathustra.kinds.images.files import ORIENTATION, load_images
from zarathustra.kinds.loading import load_table

BLOCKS = np.random.default_rng(0).integers(0, 256, (2, 3, 3), np.uint8)
COLOUR = Image.fromarray(BLOCKS.repeat(8, 0).repeat(8, 1))  # 24 × 16, in flat blocks that survive JPEG
GREY = COLOUR.convert("L")
LEVELS = np.asarray(GREY)
LOSSLESS = {"quality": 100, "subsampling": 0}
TURNS = Image.Transpose


def show(folder: Path, image: Image.Image, ending: str, **options: object) -> np.ndarray:
    (folder / "a").mkdir()
    image.save(folder / "a" / f"1.{ending}", **options)
    return load_table(folder, None).columns["image"][0].astype(int)


def fill(folder: Path, *names: str) -> Path:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        COLOUR.save(folder / name, "png")
    return folder


@pytest.mark.parametrize(
    "image, ending, expected",
    [
        *[(COLOUR.convert(mode), "tiff", COLOUR) for mode in ("RGB", "RGBA", "RGBX", "CMYK", "YCbCr", "LAB")],
        *[(GREY.convert(mode), "tiff", GREY) for mode in ("L", "LA", "P", "PA", "I", "F", "RGB")],
        *[(COLOUR.quantize(), ending, COLOUR) for ending in ("png", "gif", "bmp")],
        *[(Image.fromarray(LEVELS.astype(np.uint16) * 257), ending, GREY) for ending in ("png", "tiff", "pgm")],
        (Image.fromarray((LEVELS.astype(np.uint16) * 257).astype(">u2")), "tiff", GREY),
        (Image.fromarray(LEVELS.astype(np.float32) / 255), "tiff", GREY),
        (Image.fromarray(LEVELS > 128), "png", (LEVELS > 128) * 255),
        (COLOUR.convert("CMYK"), "JPG", COLOUR),
    ],
    ids=lambda value: getattr(value, "mode", value if isinstance(value, str) else ""),
)
def test_every_image_mode_loads_as_the_same_picture(tmp_path: Path, image: Image.Image, ending: str, expected) -> None:
    if image.mode == "YCbCr":
        pytest.importorskip("PIL", "13")  # Pillow 11 cannot read the file that it writes
    found = show(tmp_path, image, ending, **(LOSSLESS if ending == "JPG" else {}))
    np.testing.assert_allclose(found, np.asarray(expected), atol=12 if image.mode == "LAB" else 3)


@pytest.mark.parametrize("ending", ["jpg", "png", "tiff", "webp"])
@pytest.mark.parametrize(
    "orientation, stored",
    [(2, TURNS.FLIP_LEFT_RIGHT), (3, TURNS.ROTATE_180), (4, TURNS.FLIP_TOP_BOTTOM), (5, TURNS.TRANSPOSE),
     (6, TURNS.ROTATE_90), (7, TURNS.TRANSVERSE), (8, TURNS.ROTATE_270)],
)  # fmt: skip
def test_exif_orientation_is_applied(tmp_path: Path, ending: str, orientation: int, stored) -> None:
    exif = Image.Exif()
    exif[ORIENTATION] = orientation
    options = {"jpg": LOSSLESS, "webp": {"lossless": True}}.get(ending, {})
    np.testing.assert_allclose(show(tmp_path, COLOUR.transpose(stored), ending, exif=exif, **options), COLOUR, atol=3)


@pytest.mark.parametrize("mode", ["LA", "RGBA"])
@pytest.mark.parametrize("ink, expected", [(0, 255 - LEVELS), (255, LEVELS)])
def test_drawing_on_a_transparent_background_stays_visible(tmp_path: Path, mode: str, ink: int, expected) -> None:
    image = Image.merge("LA", [Image.new("L", GREY.size, ink), GREY]).convert(mode)
    np.testing.assert_array_equal(show(tmp_path, image, "png"), expected)


@pytest.mark.parametrize(
    "image, ending",
    [(COLOUR.quantize(), "png"), (COLOUR.quantize(), "gif"), (COLOUR, "png"), (GREY, "png")],
)
def test_transparent_colour_becomes_white(tmp_path: Path, image: Image.Image, ending: str) -> None:
    expected = np.array(GREY if image is GREY else COLOUR)
    expected[:8, :8] = 255
    np.testing.assert_array_equal(show(tmp_path, image, ending, transparency=image.getpixel((0, 0))), expected)


def test_animation_loads_as_its_first_frame(tmp_path: Path) -> None:
    np.testing.assert_array_equal(show(tmp_path, COLOUR, "png", save_all=True, append_images=[GREY]), COLOUR)
    assert "several frames" in load_table(tmp_path, None).notes["converted"]


def test_float_images_with_an_unusual_range_are_rejected(tmp_path: Path) -> None:
    with pytest.raises(Invalid, match="no usual range"):
        show(tmp_path, Image.fromarray(LEVELS.astype(np.float32) - 1_000), "tiff")


def test_16_bit_images_with_8_bit_values_are_rejected_as_blank(tmp_path: Path) -> None:
    with pytest.raises(Invalid, match="all images are blank"):
        show(tmp_path, Image.fromarray(LEVELS.astype(np.uint16)), "png")


def test_tiny_grey_first_image_does_not_determine_size_or_channels(tmp_path: Path) -> None:
    fill(tmp_path, "a/1.png", "b/2.png")
    GREY.resize((2, 9)).save(tmp_path / "a" / "0.png")
    table = load_table(tmp_path, None)
    assert table.columns["image"].shape == (3, 16, 24, 3)
    assert "sizes" in table.notes


@pytest.mark.parametrize(
    "names, classes, note",
    [
        (["cat/1.png", "dog/2023/1.png"], ["cat", "dog"], "subfolders"),
        (["train/cat/1.png", "train/dog/1.png", "val/cat/1.png"], ["cat", "dog", "cat"], "merged"),
        (["pets/Training/cat/1.png", "pets/Training/dog/1.png", "pets/test/1.png"], ["cat", "dog"], "without class"),
        (["car/1.png", "train/1.png", "train/.cache/2.png", "__MACOSX/car/1.png"], ["car", "train"], "images"),
        (["cat/1.png", "dog/1.png", "fox/1.heic"], ["cat", "dog"], "classes without images"),
        (["cat/1.png", "dog/1.png", "cover.png"], ["cat", "dog"], "without class"),
    ],
)
def test_classes_are_derived_from_the_folder_layout(tmp_path: Path, names: list, classes: list, note: str) -> None:
    table = load_table(fill(tmp_path, *names), None)
    assert table.columns["class"].tolist() == classes
    assert note in table.notes


@pytest.mark.parametrize(
    "names, why",
    [
        (["1.png"], "a subfolder of images or .txt files for each class"),
        (["train/1.png", "test/1.png"], "a subfolder of images or .txt files for each class"),
        (["train/cat/1.png", "test/unknown/1.png"], "no class in common"),
        (["train/cat/1.png", "extra/cat/1.png"], "'train' looks like a split"),
    ],
)
def test_folders_that_are_not_classes_are_rejected(tmp_path: Path, names: list[str], why: str) -> None:
    with pytest.raises(Invalid, match=why):
        load_table(fill(tmp_path, *names), None)


def test_each_image_is_read_once_despite_symlinks_and_loops(tmp_path: Path) -> None:
    fill(tmp_path, "data/cat/1.png", "elsewhere/1.png")
    (tmp_path / "data" / "dog").symlink_to(tmp_path / "elsewhere")
    (tmp_path / "data" / "cat" / "loop").symlink_to(tmp_path / "data")
    assert load_table(tmp_path / "data", None).columns["class"].tolist() == ["cat", "dog"]


def test_corrupt_image_is_reported_in_training_and_rejected_in_prediction(tmp_path: Path) -> None:
    fill(tmp_path, "a/1.png", "b/1.png")
    (tmp_path / "b" / "2.png").write_bytes((tmp_path / "b" / "1.png").read_bytes()[:60])
    assert load_table(tmp_path, None).notes["unreadable"] == "1 files left out: b/2.png"
    with pytest.raises(Invalid, match=r"cannot read the image.*2\.png"):
        load_images(tmp_path, (4, 4), "L")


def test_flat_folder_loads_with_the_same_pixels_as_in_training(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    for name in ("2.jpg", "1.png"):
        GREY.resize((900, 600)).save(tmp_path / "a" / name)
    pixels, names = load_images(tmp_path / "a", (32, 21), "L")
    np.testing.assert_array_equal(pixels, load_table(tmp_path, None).columns["image"])
    assert names == ["1.png", "2.jpg"]
