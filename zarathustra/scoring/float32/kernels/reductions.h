// Sums and maxima over a row. The 16 partial sums are part of the engine's definition: see reference.add_up.
#pragma once

#include "vector.h"

_Static_assert(LANES == 16, "another number of partial sums would change the bits");

// Keeps the first `count` lanes of x, and takes the others from `fill`.
INLINE Vector keep(Vector x, Size count, Vector fill) {
    const Integers lanes = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
    if (__builtin_expect(count >= LANES, 1)) return x;
    return lanes < (int)count ? x : fill;
}

// Adds the lanes pairwise.
INLINE float fold(Vector x) {
    __auto_type eight = x.lo + x.hi;
    __auto_type four = eight.lo + eight.hi;
    __auto_type two = four.lo + four.hi;
    return two.x + two.y;
}

// Returns the maximum of a row. It may miss a NaN, but then the sum of the row's exponentials is NaN anyway.
INLINE float find_largest(const float *x, Size count) {
    Vector largest = x[0];
    for (Size i = 0; i < count; i += LANES) {
        Vector next = keep(load(x + i, count - i), count - i, largest);
        largest = next > largest ? next : largest;
    }
    __auto_type eight = largest.lo > largest.hi ? largest.lo : largest.hi;
    __auto_type four = eight.lo > eight.hi ? eight.lo : eight.hi;
    __auto_type two = four.lo > four.hi ? four.lo : four.hi;
    return two.x > two.y ? two.x : two.y;
}

// Returns the sum of exp((x - largest) · scale) over a row. Stores the terms in y, which may be x or null.
INLINE float exponentiate(const float *x, Size count, float largest, float scale, float *y) {
    Vector sums = 0;
    for (Size i = 0; i < count; i += LANES) {
        Vector powers = flush(exponential((load(x + i, count - i) - largest) * scale));
        sums += keep(powers, count - i, 0);
        if (y) store(y + i, count - i, powers);
    }
    return fold(sums);
}
