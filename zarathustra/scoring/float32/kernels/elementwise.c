// Activations, sums and products of arrays, and rotary position embeddings.
#include "vector.h"

// In the order of twin.ACTIVATIONS and twin.COMBINATIONS.
typedef enum { IDENTITY, RELU, SIGMOID, TANH, SILU, GELU, FAST_GELU } Activation;
typedef enum { ADD, SUB, MUL } Combination;

INLINE Vector sigmoid(Vector x) {
    return flush(1 / (exponential(-x) + 1));
}

INLINE Vector hyperbolic_tangent(Vector x) {
    Exponential parts = split_exponential(x + x);
    Vector grown = fused(parts.scale, parts.rest, parts.scale - 1);
    return grown / (grown + 2);
}

INLINE Vector gelu(Vector x) {
    const float numerator[] = {2.1580696e-08f, 6.3713983e-06f, 0.00017923882f, 0.0047398977f, 0.034927786f, 0.3989422f};
    const float denominator[] = {1.1647628e-06f, 7.670855e-05f, 0.0019437011f, 0.029252734f, 0.25421647f, 1.0f};
    Vector near = clip(x, 5.7f), square = near * near;
    Vector phi = fused(near, evaluate_polynomial(square, numerator) / evaluate_polynomial(square, denominator), 0.5f);
    return x < -5.7f ? (Vector)0 : x * phi;
}

INLINE Vector apply(Activation activation, Vector x) {
    switch (activation) {
    case SIGMOID:
        return sigmoid(x);
    case TANH:
        return flush(hyperbolic_tangent(x));
    case SILU:
        return flush(x * sigmoid(x));
    case GELU:
        return flush(gelu(x));
    case FAST_GELU:
        return flush(x * sigmoid(x * fused(x * x, 0.071354816f, 1.5957691f)));
    default:
        return finish(x, activation == RELU);
    }
}

void activate(Size activation, const float *x, Size count, float *y) {
    // Unrolling gives each activation a loop of its own, without a branch inside.
    UNROLL for (Size known = IDENTITY; known <= FAST_GELU; known++) {
        if (known != activation) continue;
        for (Size i = 0; i < count; i += LANES)
            store(y + i, count - i, apply((Activation)known, load(x + i, count - i)));
    }
}

void combine(Size combination, const float *first, const float *second, Size count, Size rectify, float *y) {
    for (Size i = 0; i < count; i += LANES) {
        Vector a = load(first + i, count - i), b = load(second + i, count - i);
        store(y + i, count - i, finish(combination == ADD ? a + b : combination == SUB ? a - b : a * b, rectify));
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
