"""A competition on a generated table with 20 columns, and an entrant without a key who uses LightGBM."""

from pathlib import Path
from typing import Final

from lightgbm import LGBMRegressor

from benchmarks.user_steps.workloads import Step, Workload
from tests.kit.customers import CATEGORIES, TARGET, generate_customers

ROWS: Final = 5_000
WALLET: Final = "0x" + "77" * 20
IMPORTS: Final = f"""
import lightgbm, pandas as pd

def read(path):
    return pd.read_csv(path, dtype=dict.fromkeys({list(CATEGORIES)}, "category"))

def predict(model, rows):
    return lightgbm.Booster(model_file=model).predict(rows.drop(columns="{TARGET}"), num_threads=1)
"""
PEER_FIT: Final = f"""
rows = read("rows.csv")
public, hidden = rows[: len(rows) * 7 // 10], rows[len(rows) * 7 // 10 :]
model = lightgbm.LGBMRegressor(n_estimators=300, num_leaves=63, n_jobs=1, verbose=-1)
model.fit(public.drop(columns="{TARGET}"), public["{TARGET}"]).booster_.save_model("baseline.txt")
"""


def write_inputs(folder: Path, scale: int, seed: int) -> str:
    """Write the host's table, and an entrant's model of other rows. A test set serves once, so seeds differ."""
    rows = scale * ROWS
    generate_customers(rows + seed)[:rows].to_csv(folder / "rows.csv", index=False)
    other = generate_customers(rows // 2)
    model = LGBMRegressor(n_jobs=1, verbose=-1).fit(other.drop(columns=TARGET), other[TARGET])
    model.booster_.save_model(folder / "entry.txt")
    return f"a table with {rows:,} rows"


def use_model(project_id: int) -> list[Step]:
    return [
        Step("dry run", f"submission dry-run {project_id} entry.txt", "project.dry_run('entry.txt')"),
        Step(
            "submit",
            f"submission submit {project_id} entry.txt --pay-to {WALLET}",
            f"project.submit('entry.txt', pay_to='{WALLET}')",
        ),
        Step("export", f"project export {project_id} model.onnx", "project.load_champion().to_onnx()"),
        Step(
            "predict",
            f"project predict {project_id} rows.csv --output predictions.csv",
            "project.load_champion().predict('rows.csv').to_csv()",
        ),
    ]


TABLE: Final = Workload(
    write_inputs,
    IMPORTS,
    Step(
        "create",
        f"project init project --data rows.csv --target {TARGET} --holdout 0.3 --deadline 30d --prize '1 ETH'",
        f"zarathustra.create_competition('project', 'rows.csv', target='{TARGET}', deadline='30d', prize='1 ETH')",
    ),
    use_model,
    peers={
        "create": PEER_FIT,
        "check": "predict('baseline.txt', hidden)",
        "dry run": "predict('baseline.txt', public), predict('entry.txt', public)",
        "predict": "pd.Series(predict('baseline.txt', read('rows.csv'))).to_csv(index=False)",
    },
    downloads=("train.csv", "champion.onnx"),
)
