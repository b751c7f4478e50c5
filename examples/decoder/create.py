"""Trains a baseline, and writes this example's project: python create.py FOLDER"""

import sys
from pathlib import Path

import numpy as np
import torch
from evaluator import generate
from model import Decoder

import zarathustra

torch.manual_seed(0)
module, rng = Decoder(), np.random.default_rng(0)
optimizer, cross_entropy = torch.optim.Adam(module.parameters(), lr=3e-3), torch.nn.CrossEntropyLoss()
for _ in range(500):
    syndromes, flips = map(torch.from_numpy, generate(rng, 256))
    optimizer.zero_grad()
    cross_entropy(module(syndromes), flips).backward()
    optimizer.step()

example, evaluator = torch.zeros(1, 5, 5), Path(__file__).with_name("evaluator.py")
print(zarathustra.create_continuous(sys.argv[1], module, example, evaluator, metric="accuracy", goal=0.96))
