// Matrix products over strided windows, which serve linear layers, convolutions and attention.
#pragma once

#include "chain.h"

// A tile is the block of outputs whose sums stay in registers. Its size changes no bit.
#ifdef __AVX512F__
enum { TILE_VECTORS = 4 };
#else
enum { TILE_VECTORS = 1 };
#endif
enum { TILE_ROWS = 6, PANEL = TILE_VECTORS * LANES };

// The first three axes enumerate rows, and the last three the terms of a row.
typedef struct {
    Size samples, height, width, groups, kernel_height, kernel_width, channels;
} Axes;

// Shape and strides of reference.Windows. Strides count floats, and channels are contiguous.
typedef struct {
    Axes size, step;
} Layout;

// A matrix of `terms` × `outputs` weights, stored as panels of PANEL outputs each, term by term. The last panel is not
// padded, so a vector load can read up to LANES - 1 floats past the end: the buffer must include them.
typedef struct {
    const float *panels;
    Size terms, outputs;
} Packed;

typedef enum { FLUSH, RECTIFY, UNFINISHED } Finish;

// Where a product starts and ends: y[row · step + output] = finish(bias[output] + sum), for the first `outputs`.
typedef struct {
    const float *bias; // may be null; as with Packed, LANES - 1 more floats can be read
    float *y;
    Size step, outputs;
    Finish finish;
    float ceiling;
} Target;

INLINE Target describe_target(const float *bias, float *y, Size outputs, Finish finish) {
    return (Target){bias, y, outputs, outputs, finish, INFINITE};
}

INLINE Layout describe_matrix(Size rows, Size row_step, Size terms) {
    return (Layout){{1, 1, rows, 1, 1, 1, terms}, {.width = row_step, .channels = 1}};
}

void pack(const float *x, Size terms, Size term_step, Size outputs, Size output_step, float *panels);
void multiply(const float *x, const Layout *layout, Packed weights, Target target);
