// Types that the decoder's kernels share. scoring/decoder/reference.py defines what each kernel computes.
#pragma once

#include "vector.h"

// The shape of a matrix of floats, whose rows start `step` floats apart.
typedef struct {
    Size rows, columns, step;
} Extent;

INLINE Size max(Size a, Size b) {
    return a > b ? a : b;
}
