"""The versions that Colab and Kaggle preinstall, of the packages that the client shares with them.

Colab's are from `pip-freeze.txt` in googlecolab/backend-info, in August 2026. By Kaggle/docker-python, Kaggle's image
was then Colab's of 14 May 2026 with protobuf 5.29.5.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Notebook:
    python: str
    pins: tuple[str, ...]


BOTH = (
    *("lightgbm==4.6.0", "pillow==11.3.0", "pyarrow==18.1.0", "scikit-learn==1.6.1", "scipy==1.16.3"),
    *("keyring==25.7.0", "regex==2025.11.3", "requests==2.32.4", "tokenizers==0.22.2", "toolz==0.12.1"),
    *("urllib3==2.5.0", "websockets==15.0.1"),
)
COLAB = (
    *("numpy==2.1.3", "pandas==2.2.3", "protobuf==5.29.6", "torch==2.11.0"),
    *("aiohttp==3.14.3", "click==8.4.2", "ml-dtypes==0.6.0", "pydantic==2.13.4", "safetensors==0.8.0"),
)
KAGGLE = (
    *("numpy==2.0.2", "pandas==2.2.2", "protobuf==5.29.5", "torch==2.10.0"),
    *("aiohttp==3.13.5", "click==8.3.3", "ml-dtypes==0.5.4", "pydantic==2.12.3", "safetensors==0.7.0"),
)
NOTEBOOKS = {"colab": Notebook("3.13", BOTH + COLAB), "kaggle": Notebook("3.12", BOTH + KAGGLE)}
