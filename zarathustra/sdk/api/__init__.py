"""The synchronous API for scripts and notebooks. Import its names from `zarathustra`."""

from zarathustra.files.weights import Model, Module, encode_model
from zarathustra.sdk.api.account import Zarathustra
from zarathustra.sdk.api.projects import ProjectHandle
from zarathustra.sdk.api.submissions import SubmissionHandle

__all__ = ["Model", "Module", "ProjectHandle", "SubmissionHandle", "Zarathustra", "encode_model"]
