// Copies between strided arrays: changes of layout, padding, slices and concatenation.
#include "vector.h"

enum { TILE = 16 }; // floats in a cache line

typedef struct {
    Size size, x_step, y_step;
} Axis;

INLINE void copy_matrix(const float *x, Axis rows, Axis columns, float *y) {
    if (columns.y_step == 1 && columns.x_step <= 1 && columns.size > 2) {
        for (Size row = 0; row < rows.size; row++) {
            const float *from = x + row * rows.x_step;
            float *to = y + row * rows.y_step;
            for (Size i = 0, left = columns.size; left > 0; i += LANES, left -= LANES)
                store(to + i, left, columns.x_step ? load(from + i, left) : *from);
        }
        return;
    }
    // A transposition goes tile by tile, so that it uses every cache line that it fetches in full.
    for (Size top = 0; top < rows.size; top += TILE) {
        for (Size left = 0; left < columns.size; left += TILE) {
            for (Size row = top; row < min(top + TILE, rows.size); row++) {
                const float *from = x + row * rows.x_step + left * columns.x_step;
                float *to = y + row * rows.y_step + left * columns.y_step;
#pragma clang loop vectorize(disable) unroll_count(4)
                for (Size i = 0; i < min(TILE, columns.size - left); i++)
                    to[i * columns.y_step] = from[i * columns.x_step];
            }
        }
    }
}

// Copies x to y. There are at least two axes, outermost first.
// NOLINTNEXTLINE(misc-no-recursion): one level for each axis
void copy(const float *x, const Axis *axes, Size rank, float *y) {
    if (rank == 2) copy_matrix(x, axes[0], axes[1], y);
    for (Size i = 0; rank > 2 && i < axes->size; i++)
        copy(x + i * axes->x_step, axes + 1, rank - 1, y + i * axes->y_step);
}

// Selects slices: x is outer × length × inner, and y is outer × count × inner.
void take(const float *x, Size outer, Size length, Size inner, const int *indices, Size count, float *y) {
    for (Size block = 0; block < outer; block++, x += length * inner) {
        if (inner == 1) {
#pragma clang loop vectorize(disable) unroll_count(8)
            for (Size slice = 0; slice < count; slice++)
                *y++ = x[indices[slice]];
            continue;
        }
        for (Size slice = 0; slice < count; slice++, y += inner) {
            const float *from = x + indices[slice] * inner;
            for (Size i = 0; i < inner; i += LANES)
                store(y + i, inner - i, load(from + i, inner - i));
        }
    }
}
