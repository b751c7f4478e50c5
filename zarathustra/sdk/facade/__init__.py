"""The synchronous API for scripts and notebooks. Import its names from `zarathustra`."""

from zarathustra.sdk.facade.account import Zarathustra
from zarathustra.sdk.facade.projects import ProjectHandle
from zarathustra.sdk.facade.submissions import SubmissionHandle
from zarathustra.sdk.models import Model, Module, encode_model

__all__ = ["Model", "Module", "ProjectHandle", "SubmissionHandle", "Zarathustra", "encode_model"]
