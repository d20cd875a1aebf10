"""Makes up text whose words have Zipf's distribution, as those of a real language do."""

import itertools
import random

SYLLABLES = [consonant + vowel for consonant in "bdklmnrt" for vowel in "aiou"]
WORDS = random.Random(0).sample(["".join(parts) for parts in itertools.product(SYLLABLES, repeat=3)], 10000)
WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(1, len(WORDS) + 1)))


def text(rng: random.Random, count: int) -> str:
    return " ".join(rng.choices(WORDS, cum_weights=WEIGHTS, k=count))
