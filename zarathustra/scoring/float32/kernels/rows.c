// Kernels over the rows of contiguous arrays: normalization, softmax, means and rotary position embeddings.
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

INLINE void divide_row(const float *x, float divisor, Size count, float *y) {
    Size i = 0;
    for (; i + LANES <= count; i += LANES)
        store(y + i, LANES, flush(load(x + i, LANES) / divisor));
    SCALAR for (; i < count; i++) y[i] = flush(x[i] / divisor)[0];
}

// Adaptive average pooling of outer × length × inner to outer × count × inner, with the pairwise sums of ops._average.
// `sums` is workspace for half of the longest window.
void average(const float *x, Size outer, Size length, Size count, Size inner, float *sums, float *y) {
    const Size quotient = length / count, remainder = length % count;
    for (Size block = 0; block < outer; block++, x += length * inner) {
        // The next window starts at start + rest / count, rounded down. Dividing would take longer than a short window.
        for (Size start = 0, rest = 0, window = 0; window < count; window++, y += inner) {
            const float *rows = x + start * inner;
            Size step = quotient + (rest + remainder >= count);
            start += step, rest += remainder - (step - quotient) * count;
            Size terms = step + (rest > 0);
            for (Size left = terms; left > 1; left /= 2, rows = sums) {
                Size half = left / 2 * inner;
                add_rows(rows, rows + half, half, sums);
                if (left % 2) add_rows(sums, rows + 2 * half, inner, sums);
            }
            divide_row(rows, (float)terms, inner, y);
        }
    }
}

// x and y are samples × length × heads × 2 × half; the tables are length × half.
void rotate(const float *x, Size samples, Size length, Size heads, Size half, const float *cosines, const float *sines,
            float *y) {
    for (Size row = 0; row < samples * length; row++) {
        Size angles = row % length * half;
        for (Size head = 0; head < heads; head++, x += 2 * half, y += 2 * half) {
            for (Size i = 0; i < half; i += LANES) {
                Vector first = load(x + i, half - i), second = load(x + half + i, half - i);
                Vector cosine = load(cosines + angles + i, half - i), sine = load(sines + angles + i, half - i);
                store(y + i, half - i, flush(first * cosine - second * sine));
                store(y + half + i, half - i, flush(second * cosine + first * sine));
            }
        }
    }
}
