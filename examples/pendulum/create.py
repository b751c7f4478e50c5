"""Writes this example's project: python create.py FOLDER"""

import sys
from pathlib import Path

import torch
from model import Policy

import zarathustra

torch.manual_seed(0)
module, example, evaluator = Policy(), torch.zeros(1, 3), Path(__file__).with_name("evaluator.py")
print(zarathustra.create_continuous(sys.argv[1], module, example, evaluator, metric="cost", goal=0.45, best=0.3))
