// Sums and products of arrays, and rotary position embeddings.
#include "vector.h"

// In the order of reference.COMBINATIONS.
typedef enum { ADD, SUB, MUL } Combination;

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
