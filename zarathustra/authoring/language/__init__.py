"""Creates continuous projects for language models, whose test is written in text.

transformers, peft and TRL are imported only when they are needed, because they are no dependencies of ours.
"""
