// Copies between strided arrays: changes of layout, padding, slices and concatenation.
#include "vector.h"

enum { TILE = 16 }; // floats in a cache line

typedef struct {
    Size size, x_step, y_step;
} Axis;

INLINE void copy_matrix(const float *x, Axis rows, Axis columns, Size adds, float *y) {
    if (columns.y_step == 1 && columns.x_step <= 1 && columns.size > 2) {
        for (Size row = 0; row < rows.size; row++) {
            const float *from = x + row * rows.x_step;
            float *to = y + row * rows.y_step;
            for (Size i = 0, left = columns.size; left > 0; i += LANES, left -= LANES) {
                Vector next = columns.x_step ? load(from + i, left) : *from;
                store(to + i, left, adds ? load(to + i, left) + next : next);
            }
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
                for (Size i = 0; i < min(TILE, columns.size - left); i++) {
                    float next = from[i * columns.x_step];
                    to[i * columns.y_step] = adds ? to[i * columns.y_step] + next : next;
                }
            }
        }
    }
}

// Copies x to y, or adds it. There are at least two axes, outermost first. Only the last two may be visited out of
// order, which matters if elements of y overlap.
// NOLINTNEXTLINE(misc-no-recursion): one level for each axis
void copy(const float *x, const Axis *axes, Size rank, Size adds, float *y) {
    if (rank > 2) {
        for (Size i = 0; i < axes->size; i++)
            copy(x + i * axes->x_step, axes + 1, rank - 1, adds, y + i * axes->y_step);
    } else if (adds) {
        copy_matrix(x, axes[0], axes[1], 1, y);
    } else {
        copy_matrix(x, axes[0], axes[1], 0, y);
    }
}

// Selects slices: x is outer × length × inner, and y is outer × count × inner.
void take(const float *x, Size outer, Size length, Size inner, const int *indices, Size count, float *y) {
    for (Size block = 0; block < outer; block++, x += length * inner) {
        for (Size slice = 0; slice < count; slice++, y += inner) {
            const float *from = x + indices[slice] * inner;
            if (inner == 1) *y = *from;
            for (Size i = 0; inner > 1 && i < inner; i += LANES)
                store(y + i, inner - i, load(from + i, inner - i));
        }
    }
}
