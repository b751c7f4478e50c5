"""The preprocessing of images as ONNX nodes."""

import numpy as np

from zarathustra.formats.preprocessing import ImagePreprocessing
from zarathustra.scoring.onnx_export.graph import GraphBuilder


def add_image_preprocessing(graph: GraphBuilder, images: ImagePreprocessing) -> str:
    channels, height, width = images.shape
    doc = f"pixels from {images.low:g} to {images.high:g}"
    if channels == 1:
        pixels = graph.add("Unsqueeze", graph.add_input(images.name, np.float32, [height, width], doc=doc), [1])
    elif images.channels_last:
        pixels = graph.add_input(images.name, np.float32, [height, width, channels], doc=doc)
        pixels = graph.add("Transpose", pixels, perm=[0, 3, 1, 2])
    else:
        pixels = graph.add_input(images.name, np.float32, images.shape, doc=doc)
    if images.is_raw:
        return graph.add("Round", graph.add("Clip", pixels, images.low, images.high))
    scaled = graph.add("Div", graph.add("Sub", pixels, images.low), images.high - images.low)
    return graph.cast(graph.cast(graph.add("Clip", scaled, 0.0, 1.0), np.float16), np.float32)
