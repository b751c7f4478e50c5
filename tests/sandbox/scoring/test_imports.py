"""Tests that the modules which a Python evaluator may import work in the sandbox, where no file can be opened."""

from collections.abc import AsyncIterator

import numpy as np
import pytest
import pytest_asyncio

from zarathustra.formats.python_imports import EXTENDED_IMPORTS, is_scipy
from zarathustra.scoring.owner_code.messages import Deal, RoundJob
from zarathustra.scoring.owner_code.program import run
from zarathustra.scoring.owner_code.runner import SOLVER_MODULE, OwnerCode

pytestmark = pytest.mark.asyncio(loop_scope="module")

SOURCE = """from __future__ import annotations
import numpy as np, {imports}

@dataclasses.dataclass
class Points:
    x: numpy.typing.NDArray

def bowl(y):
    return np.square(y - 0.3).sum()

def evaluate(model, rng):
    x = Points(np.cos(np.arange(1, 25) ** 2)).x
    points, square = x.reshape(12, 2), x[:9].reshape(3, 3) + 3 * np.eye(3)
    return np.sum({expression})
"""
LAZY = [
    "np.median(x) + np.percentile(x, 10) + np.unique(x) + np.nanquantile(x, 0.3)",
    "np.polynomial.legendre.leggauss(3)[1] + np.polyfit(x, x**2, 2) + np.fft.rfft(x)[:3].real",
    "np.rec.fromarrays([x]).f0 + np.char.str_len('ab') + np.loadtxt(['1 2'])[0] + np.genfromtxt(['1 2'])[0]",
    "np.testing.assert_allclose(x, x) or np.einsum('ij,jk,kl', square, square, square, optimize=True)",
    "print('σ', x, 'x' * 99_999, flush=True) or warnings.warn('w') or logging.warning('w') or 1",
    "np.exp(np.log(0 * x)) + statistics.median(x) + hashlib.sha256(b'').digest()[0]",
    "scipy.linalg.logm(square).real + scipy.linalg.sqrtm(square).real",
    "scipy.linalg.fractional_matrix_power(square, 0.3).real",
    "[scipy.optimize.minimize(bowl, x[:2], method=m).fun for m in ('COBYLA', 'COBYQA', 'SLSQP', 'Powell', 'TNC')]",
    "scipy.optimize.differential_evolution(bowl, [(0, 1)]).fun + scipy.optimize.milp([1]).fun",
    "scipy.optimize.curve_fit(lambda x, a: a * x, x, 2 * x)[0] + scipy.optimize.linprog([1, 2], [[-1, -1]], [-1]).fun",
    "scipy.integrate.quad_vec(np.cos, 0, 1)[0] + scipy.integrate.odeint(lambda y, t: -y, 1, [0, 1])",
    "scipy.sparse.linalg.spsolve(scipy.sparse.csr_array(square).tobsr().tocsc(), x[:3])",
    "scipy.sparse.linalg.eigsh(np.diag(x), 2)[0] + scipy.sparse.csgraph.dijkstra(abs(square)).sum()",
    "scipy.spatial.ConvexHull(points).volume + scipy.spatial.KDTree(points).query([0, 0])[0]",
    "scipy.interpolate.griddata(points, x[:12], [[0, 0]]) + scipy.ndimage.gaussian_filter(x, 1)",
    "scipy.fft.dct(x) + scipy.signal.savgol_filter(x, 5, 2) + scipy.constants.g",
    "scipy.stats.gaussian_kde(x)(x) + scipy.stats.spearmanr(x, x**2).pvalue + scipy.stats.kstest(x, 'norm').pvalue",
]
RANDOM = [
    "rng.spawn(2)[1].spawn(1)[0].random()",
    "np.random.Generator(rng.bit_generator.jumped()).random()",
    "np.random.Generator(rng.bit_generator.jumped()).spawn(1)[0].random()",
    "np.random.default_rng(rng.bit_generator.seed_seq).random()",
    "copy.deepcopy(rng).spawn(1)[0].random()",
    "np.random.default_rng().random() - np.random.default_rng().random()",
    "np.random.default_rng(np.random.SeedSequence()).random()",
    "np.random.RandomState().rand()",
    "np.random.RandomState(rng.integers(2**32)).rand()",
    "np.random.seed() or np.random.rand()",
    "statistics.NormalDist().samples(1)",
    "scipy.stats.norm.rvs()",
    "scipy.stats.Normal().sample()",
    "scipy.stats.qmc.Sobol(2).random(1)",
    "scipy.stats.qmc.Sobol(2, bits=64, seed=rng).random(1)",
    "scipy.stats.qmc.LatinHypercube(2, seed=rng).random(1)",
    "scipy.sparse.random_array((9, 9), density=0.5).toarray()",
    "scipy.spatial.transform.Rotation.random().as_quat()",
]

Runners = tuple[OwnerCode, OwnerCode]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def runners() -> AsyncIterator[Runners]:
    async with OwnerCode() as plain, OwnerCode(module=SOLVER_MODULE) as with_scipy:
        yield plain, with_scipy


def build_job(expression: str, key: bytes = bytes(16)) -> RoundJob:
    imports = sorted(name for name in EXTENDED_IMPORTS if "scipy" in expression or not is_scipy(name))
    source = SOURCE.format(imports=", ".join(imports), expression=expression)
    return RoundJob(key, 256, None, source.encode(), deal=Deal(key, 0, 16), is_extended=True)


async def score(runners: Runners, job: RoundJob) -> int:
    return (await runners[b"scipy" in job.source].run_round(job, None))[0].score


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("expression", LAZY + RANDOM)
async def test_sandbox_computes_the_same_as_an_ordinary_process(runners: Runners, expression: str) -> None:
    job = build_job(expression)
    assert await score(runners, job) == pytest.approx(run(job, np.exp).score, abs=1)


@pytest.mark.parametrize("expression", RANDOM)
async def test_randomness_follows_the_key(runners: Runners, expression: str) -> None:
    first, again, other = [await score(runners, build_job(expression, bytes([n] * 16))) for n in (1, 1, 2)]
    assert first == again != other
