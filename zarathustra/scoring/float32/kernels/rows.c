// Kernels that reduce each row of a contiguous matrix: normalization and softmax.
#include "reductions.h"

void normalize(const float *x, Size rows, Size count, const float *weight, const float *bias, float epsilon,
               Size is_centered, float *y) {
    for (Size row = 0; row < rows; row++, x += count, y += count) {
        Vector sums = 0, squares = 0;
        for (Size i = 0; is_centered && i < count; i += LANES)
            sums += load(x + i, count - i);
        Vector mean = flush(fold(sums) / (float)count);
        for (Size i = 0; i < count; i += LANES) {
            Vector deviation = keep(load(x + i, count - i) - mean, count - i, 0);
            squares += deviation * deviation;
        }
        float scale = 1 / __builtin_sqrtf(fold(squares) / (float)count + epsilon);
        for (Size i = 0; i < count; i += LANES) {
            Vector normal = flush((load(x + i, count - i) - mean) * scale);
            store(y + i, count - i, flush(fused(normal, load(weight + i, count - i), load(bias + i, count - i))));
        }
    }
}

void softmax(const float *x, Size rows, Size count, float *y) {
    for (Size row = 0; row < rows; row++, x += count, y += count) {
        float scale = 1 / exponentiate(x, count, find_largest(x, count), 1, y);
        for (Size i = 0; i < count; i += LANES)
            store(y + i, count - i, flush(load(y + i, count - i) * scale));
    }
}

// Writes two floats for each row: its maximum, and the sum of exp(x - maximum).
void sum_exponentials(const float *x, Size rows, Size count, float *y) {
    for (Size row = 0; row < rows; row++, x += count, y += 2) {
        float largest = find_largest(x, count), total = exponentiate(x, count, largest, 1, 0);
        y[0] = largest;
        y[1] = total;
    }
}
