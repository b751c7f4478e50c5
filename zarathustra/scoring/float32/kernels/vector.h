// Arithmetic on 16 floats at a time. twin.py defines what each function computes, under the same name.
//
// The compiler maps a Vector to one AVX-512, two AVX2 or four NEON registers. Lanes never interact, except in `fold`
// and `find_largest`, so the register width changes no bit. This needs -ffp-contract=off, and never -ffast-math.
// No function checks a size: native.py derives every size from the arrays that it passes.
#pragma once

#define INLINE static inline __attribute__((always_inline))
#define UNROLL _Pragma("clang loop unroll(full)")

enum { LANES = 16 };

typedef long long Size;
typedef float Vector __attribute__((ext_vector_type(LANES), aligned(4)));
typedef int Integers __attribute__((ext_vector_type(LANES)));
typedef unsigned Bits __attribute__((ext_vector_type(LANES)));

static const float TINY = 0x1p-40f;

INLINE Size min(Size a, Size b) {
    return a < b ? a : b;
}

// Loads the `count` floats that are left in a row, at most LANES. The other lanes are zero.
INLINE Vector load(const float *x, Size count) {
    if (__builtin_expect(count >= LANES, 1)) return *(const Vector *)x;
    Vector part = 0;
    UNROLL for (int lane = 0; lane < LANES - 1; lane++) {
        if (lane >= count) break;
        part[lane] = x[lane];
    }
    return part;
}

INLINE void store(float *y, Size count, Vector x) {
    if (__builtin_expect(count >= LANES, 1)) {
        *(Vector *)y = x;
        return;
    }
    UNROLL for (int lane = 0; lane < LANES - 1; lane++) {
        if (lane >= count) break;
        y[lane] = x[lane];
    }
}

// Keeps the first `count` lanes of x, and takes the others from `fill`.
INLINE Vector keep(Vector x, Size count, Vector fill) {
    const Integers lanes = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
    if (__builtin_expect(count >= LANES, 1)) return x;
    return lanes < (int)count ? x : fill;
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

// Adds the lanes pairwise.
INLINE float fold(Vector x) {
    __auto_type eight = x.lo + x.hi;
    __auto_type four = eight.lo + eight.hi;
    __auto_type two = four.lo + four.hi;
    return two.x + two.y;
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

// Returns the maximum of a row. It may miss a NaN, but then the sum of the row's exponentials is NaN anyway.
INLINE float find_largest(const float *x, Size count) {
    Vector largest = x[0];
    for (Size i = 0; i < count; i += LANES) {
        Vector next = keep(load(x + i, count - i), count - i, largest);
        largest = next > largest ? next : largest;
    }
    __auto_type eight = largest.lo > largest.hi ? largest.lo : largest.hi;
    __auto_type four = eight.lo > eight.hi ? eight.lo : eight.hi;
    __auto_type two = four.lo > four.hi ? four.lo : four.hi;
    return two.x > two.y ? two.x : two.y;
}

// Returns the sum of exp((x - largest) · scale) over a row. Stores the terms in y, which may be x or null.
INLINE float exponentiate(const float *x, Size count, float largest, float scale, float *y) {
    Vector sums = 0;
    for (Size i = 0; i < count; i += LANES) {
        Vector powers = flush(exponential((load(x + i, count - i) - largest) * scale));
        sums += keep(powers, count - i, 0);
        if (y) store(y + i, count - i, powers);
    }
    return fold(sums);
}
