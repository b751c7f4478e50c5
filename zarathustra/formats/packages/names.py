"""The names that packed files may have. No rule depends on the version of Python or Unicode."""

from collections.abc import Collection
from typing import Final
from unicodedata import ucd_3_2_0

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.archives import is_safe_path

MAX_PATH: Final = 255  # characters
MAX_DEPTH: Final = 16  # each level of each path can be another folder, which a round must list
NATIVE_SUFFIXES: Final = (".so", ".pyd", ".dylib", ".dll")
BYTECODE_SUFFIXES: Final = (".pyc", ".pyo")
BYTECODE_FOLDER: Final = "__pycache__"
# The public modules of Python 3.11 to 3.14. Their private ones start with an underscore.
_STANDARD_MODULES: Final = """
abc aifc annotationlib antigravity argparse array ast asynchat asyncio asyncore atexit audioop base64 bdb binascii
bisect builtins bz2 cProfile calendar cgi cgitb chunk cmath cmd code codecs codeop collections colorsys compileall
compression concurrent configparser contextlib contextvars copy copyreg crypt csv ctypes curses dataclasses datetime
dbm decimal difflib dis distutils doctest email encodings ensurepip enum errno faulthandler fcntl filecmp fileinput
fnmatch fractions ftplib functools gc genericpath getopt getpass gettext glob graphlib grp gzip hashlib heapq hmac
html http idlelib imaplib imghdr imp importlib inspect io ipaddress itertools json keyword lib2to3 linecache locale
logging lzma mailbox mailcap marshal math mimetypes mmap modulefinder msilib msvcrt multiprocessing netrc nis nntplib
nt ntpath nturl2path numbers opcode operator optparse os ossaudiodev pathlib pdb pickle pickletools pipes pkgutil
platform plistlib poplib posix posixpath pprint profile pstats pty pwd py_compile pyclbr pydoc pydoc_data pyexpat
queue quopri random re readline reprlib resource rlcompleter runpy sched secrets select selectors shelve shlex shutil
signal site smtpd smtplib sndhdr socket socketserver spwd sqlite3 sre_compile sre_constants sre_parse ssl stat
statistics string stringprep struct subprocess sunau symtable sys sysconfig syslog tabnanny tarfile telnetlib tempfile
termios textwrap this threading time timeit tkinter token tokenize tomllib trace traceback tracemalloc tty turtle
turtledemo types typing unicodedata unittest urllib uu uuid venv warnings wave weakref webbrowser winreg winsound
wsgiref xdrlib xml xmlrpc zipapp zipfile zipimport zlib zoneinfo
"""
_RESERVED: Final = frozenset({*_STANDARD_MODULES.split(), "numpy", "scipy", "zarathustra", "evaluator"})


def validate_paths(paths: Collection[str]) -> None:
    """Raise Invalid(BAD_DATA) unless these files can be imported, and unpacked on any system, without a surprise."""
    for path in paths:
        if problem := _find_problem(path):
            raise _refuse(path, problem)
    spellings: dict[str, str] = {}
    for path in sorted([*list_folders(paths), *paths]):
        key = ucd_3_2_0.normalize("NFC", path).casefold()
        if key in spellings:
            raise _refuse(path, f"some file systems cannot tell it from {spellings[key]!a}")
        spellings[key] = path


def list_folders(paths: Collection[str]) -> set[str]:
    """Return all folders that hold these files, at any depth."""
    folders: set[str] = set()
    for path in paths:
        folder = path.rpartition("/")[0]
        while folder and folder not in folders:
            folders.add(folder)
            folder = folder.rpartition("/")[0]
    return folders


def get_top_module(path: str) -> str:
    """Return the top-level package or module to which a file belongs."""
    return path.partition("/")[0].removesuffix(".py")


def is_reserved(module: str) -> bool:
    """Return whether a packed top-level module of this name could replace one that operators provide."""
    return module in _RESERVED or module.startswith("_")


def _find_problem(path: str) -> str:
    parts = path.lower().split("/")
    if len(path) > MAX_PATH or len(parts) > MAX_DEPTH:
        return f"its path has over {MAX_PATH} characters or {MAX_DEPTH} levels"
    has_unusual_letter = any(ucd_3_2_0.category(letter).startswith("C") for letter in path)  # control or unassigned
    if has_unusual_letter or not is_safe_path(path) or any(part.endswith((".", " ")) for part in parts):
        return "its path is not a plain one inside the archive on every system"
    if any(part.startswith(".") for part in parts):
        return "it is hidden"
    if BYTECODE_FOLDER in parts or parts[-1].endswith(BYTECODE_SUFFIXES + NATIVE_SUFFIXES):
        return "it is compiled code"
    if is_reserved(get_top_module(path)):
        return "its module's name belongs to Python, NumPy, SciPy or Zarathustra, or starts with an underscore"
    return ""


def _refuse(path: str, problem: str) -> Invalid:
    return Invalid(Reason.BAD_DATA, f"the packages cannot hold {path[:100]!a}, because {problem}")
