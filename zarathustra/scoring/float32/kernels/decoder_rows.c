// The decoder's kernels that work on one row at a time.
#include "activations.h"
#include "decoder.h"
#include "reductions.h"

enum { NO_TOKEN = -1 };

// RMSNorm of each `count` columns. y may be x.
void normalize_groups(const float *x, const Extent *input, const float *weight, Size count, float epsilon, float *y,
                      const Extent *output) {
    for (Size row = 0; row < input->rows; row++, x += input->step, y += output->step) {
        for (Size first = 0; first < input->columns; first += count) {
            Vector squares = 0;
            for (Size i = 0; i < count; i += LANES) {
                Vector values = load(x + first + i, count - i);
                squares += values * values;
            }
            float scale = 1 / __builtin_sqrtf(fold(squares) / (float)count + epsilon);
            for (Size i = 0; i < count; i += LANES) {
                Vector normal = flush(load(x + first + i, count - i) * scale);
                store(y + first + i, count - i, flush(normal * load(weight + i, count - i)));
            }
        }
    }
}

// Multiplies SiLU of each row's left half by its right half.
void gate(const float *x, const Extent *input, float *y, const Extent *output) {
    const Size count = output->columns;
    for (Size row = 0; row < input->rows; row++, x += input->step, y += output->step) {
        for (Size i = 0; i < count; i += LANES)
            store(y + i, count - i, flush(apply(SILU, load(x + i, count - i)) * load(x + count + i, count - i)));
    }
}

void add_residual(const float *x, const Extent *input, float *y, const Extent *output) {
    const Size count = output->columns;
    for (Size row = 0; row < input->rows; row++, x += input->step, y += output->step) {
        for (Size i = 0; i < count; i += LANES)
            store(y + i, count - i, flush(load(x + i, count - i) + load(y + i, count - i)));
    }
}

INLINE int choose_token(const float *logits, Size count) {
    Vector zeros = 0; // 0 · x is NaN unless x is finite
    for (Size i = 0; i < count; i += LANES)
        zeros += 0 * load(logits + i, count - i);
    if (fold(zeros) != 0) return NO_TOKEN;
    float largest = find_largest(logits, count);
    int token = 0;
    while (logits[token] != largest)
        token++;
    return token;
}

void choose_tokens(const float *logits, const Extent *input, int *tokens) {
    for (Size row = 0; row < input->rows; row++)
        tokens[row] = choose_token(logits + row * input->step, input->columns);
}

// Writes each row's maximum, its target's logit, and the sum of exp(logit - maximum) for each chunk of columns.
void sum_logits(const float *logits, const Extent *input, const int *targets, Size chunk, float *y,
                const Extent *output) {
    for (Size row = 0; row < input->rows; row++, logits += input->step, y += output->step) {
        y[0] = find_largest(logits, input->columns);
        y[1] = logits[targets[row]];
        for (Size first = 0; first < input->columns; first += chunk)
            y[2 + first / chunk] = exponentiate(logits + first, min(chunk, input->columns - first), y[0], 1, 0);
    }
}
