// Activation functions. reference.py defines them.
#pragma once

#include "vector.h"

// In the order of reference.ACTIVATIONS.
typedef enum { IDENTITY, RELU, SIGMOID, TANH, SILU, GELU, FAST_GELU, ERF } Activation;

INLINE Vector sigmoid(Vector x) {
    return flush(1 / (exponential(-x) + 1));
}

INLINE Vector hyperbolic_tangent(Vector x) {
    Exponential parts = split_exponential(x + x);
    Vector grown = fused(parts.scale, parts.rest, parts.scale - 1);
    return grown / (grown + 2);
}

// (Φ(x) - ½) / x, for |x| ≤ 5.7.
INLINE Vector phi_slope(Vector x) {
    const float numerator[] = {2.1580696e-08f, 6.3713983e-06f, 0.00017923882f, 0.0047398977f, 0.034927786f, 0.3989422f};
    const float denominator[] = {1.1647628e-06f, 7.670855e-05f, 0.0019437011f, 0.029252734f, 0.25421647f, 1.0f};
    return evaluate_polynomial(x * x, numerator) / evaluate_polynomial(x * x, denominator);
}

INLINE Vector gelu(Vector x) {
    Vector near = clip(x, 5.7f);
    return x < -5.7f ? (Vector)0 : x * fused(near, phi_slope(near), 0.5f);
}

INLINE Vector error_function(Vector x) {
    Vector near = clip(x * 1.4142135f, 5.7f);
    return clip((near + near) * phi_slope(near), 1);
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
    case ERF:
        return flush(error_function(x));
    default:
        return finish(x, activation == RELU);
    }
}
