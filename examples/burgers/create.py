"""Trains a baseline, and writes this example's project: python create.py FOLDER"""

import sys
from pathlib import Path

import numpy as np
import torch
from evaluator import generate
from model import Surrogate

import zarathustra

torch.manual_seed(0)
module, rng = Surrogate(), np.random.default_rng(0)
optimizer = torch.optim.Adam(module.parameters(), lr=3e-3)
for _ in range(200):
    initial, final = (torch.tensor(fields).float() for fields in generate(rng, 32))
    optimizer.zero_grad()
    (module(initial) - final).square().mean().backward()
    optimizer.step()

folder, example, evaluator = sys.argv[1], torch.zeros(1, 64), Path(__file__).with_name("evaluator.py")
print(zarathustra.create_continuous(folder, module, example, evaluator, metric="relative error", goal=1e-3, best=0))
