// Arithmetic on vectors of floats. reference.py defines what each function computes.
//
// The compiler maps a Vector of 16 floats to one AVX-512, two AVX2 or four NEON registers. Lanes never interact here,
// so the width changes no bit. This needs -ffp-contract=off, and never -ffast-math.
// No function checks a size: native.py and steps.py derive every size from the arrays that they pass.
#pragma once

#define INLINE static inline __attribute__((always_inline))
#define UNROLL _Pragma("clang loop unroll(full)")
#define SCALAR _Pragma("clang loop vectorize(disable) unroll(disable)")

#ifndef LANES
#define LANES 16
#endif

typedef long long Size;
typedef float Vector __attribute__((ext_vector_type(LANES), aligned(4)));
typedef unsigned Bits __attribute__((ext_vector_type(LANES)));
typedef int Integers __attribute__((ext_vector_type(LANES)));

static const float TINY = 0x1p-40f, INFINITE = __builtin_inff();

INLINE Size min(Size a, Size b) {
    return a < b ? a : b;
}

#ifdef __AVX2__
typedef _Bool Mask __attribute__((ext_vector_type(LANES)));

INLINE Mask select_lanes(Size count) {
    Integers lanes;
    UNROLL for (int lane = 0; lane < LANES; lane++) lanes[lane] = lane;
    return __builtin_convertvector(lanes < (int)count, Mask);
}

INLINE Vector load_part(const float *x, Size count) {
    return __builtin_masked_load(select_lanes(count), x, (Vector)0);
}
#else
INLINE Vector load_part(const float *x, Size count) {
    Vector part = 0;
    UNROLL for (int lane = 0; lane < LANES - 1; lane++) {
        if (lane >= count) break;
        part[lane] = x[lane];
    }
    return part;
}
#endif

#ifdef __AVX512VL__ // masked stores are slow on some CPUs without AVX-512
INLINE void store_part(float *y, Size count, Vector x) {
    __builtin_masked_store(select_lanes(count), x, y);
}
#else
// Stores the lower half of x if `count` includes it, and declares `rest` as the half that comes next.
#define STORE_HALF(x, rest)                                                                                            \
    __typeof__((x).lo)(rest) = (x).lo;                                                                                 \
    if ((unsigned)count & sizeof(rest) / sizeof *y) {                                                                  \
        __builtin_memcpy_inline(y, &(rest), sizeof(rest));                                                             \
        y += sizeof(rest) / sizeof *y, (rest) = (x).hi;                                                                \
    }

INLINE void store_part(float *y, Size count, Vector x) {
    STORE_HALF(x, half)
    STORE_HALF(half, quarter)
    STORE_HALF(quarter, eighth)
#if LANES == 32
    STORE_HALF(eighth, pair)
#else
    __auto_type pair = eighth;
#endif
    if ((unsigned)count & 1U) *y = pair.x;
}
#endif

// Loads the `count` floats that are left in a row, at most LANES. The other lanes are zero.
INLINE Vector load(const float *x, Size count) {
    if (__builtin_expect(count >= LANES, 1)) return *(const Vector *)x;
    return load_part(x, count);
}

INLINE void store(float *y, Size count, Vector x) {
    if (__builtin_expect(count >= LANES, 1)) {
        *(Vector *)y = x;
    } else {
        store_part(y, count, x);
    }
}

// Adds two rows. On very short ones, a scalar loop is several times as fast as partial vectors.
INLINE void add_rows(const float *first, const float *second, Size count, float *y) {
    Size i = 0;
    for (; i + LANES <= count; i += LANES)
        store(y + i, LANES, load(first + i, LANES) + load(second + i, LANES));
    SCALAR for (; i < count; i++) y[i] = first[i] + second[i];
}

INLINE Vector fused(Vector a, Vector b, Vector c) {
    return __builtin_elementwise_fma(a, b, c);
}

// Flushes tiny values to zero, and with `rectify` also negative ones.
INLINE Vector finish(Vector x, Size rectify) {
    Vector compared = (Vector)((Bits)x & (rectify ? 0xFFFFFFFFu : 0x7FFFFFFFu));
    return compared < TINY ? (Vector)0 : x;
}

INLINE Vector flush(Vector x) {
    return finish(x, 0);
}

// NaN stays NaN, because both comparisons are false for it.
INLINE Vector clip(Vector x, float limit) {
    x = x < -limit ? (Vector)-limit : x;
    return x > limit ? (Vector)limit : x;
}

INLINE Vector evaluate_polynomial(Vector x, const float coefficients[6]) {
    Vector total = coefficients[0];
    UNROLL for (int i = 1; i < 6; i++) total = fused(total, x, coefficients[i]);
    return total;
}

typedef struct {
    Vector scale, rest; // exp(x) = scale · (1 + rest)
} Exponential;

INLINE Exponential split_exponential(Vector x) {
    const float expm1[] = {0.0013888873f, 0.008369069f, 0.041667137f, 0.16666506f, 0.5f, 1.0f};
    const float rounder = 0x1.8p23f;
    x = clip(x, 30);
    Vector rounded = fused(x, 1.442695f, rounder);
    Vector power = rounded - rounder;
    Vector rest = fused(power, 2.1219444e-4f, fused(power, -0.693359375f, x));
    return (Exponential){(Vector)(((Bits)rounded + 127) << 23), rest * evaluate_polynomial(rest, expm1)};
}

INLINE Vector exponential(Vector x) {
    Exponential parts = split_exponential(x);
    return fused(parts.scale, parts.rest, parts.scale);
}
