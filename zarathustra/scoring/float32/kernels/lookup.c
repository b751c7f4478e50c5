// The op Lookup. The range of the sorted keys is cut into equal buckets, and a binary search starts at a number's
// bucket. Category codes have a bucket each, so they need no search at all.
#include "vector.h"

enum { SEARCHES = 64 }; // run side by side without branches, so that their loads overlap

typedef struct {
    double low, scale, last;
} Buckets;

INLINE Buckets describe_buckets(const float *keys, Size count) {
    double low = (double)keys[0], range = (double)keys[count - 1] - low, last = (double)(count - 1);
    return (Buckets){low, range > 0 ? last / range : 0, last};
}

INLINE int find_bucket(Buckets buckets, float x) {
    double position = ((double)x - buckets.low) * buckets.scale;
    position = position > 0 ? position : 0; // also for NaN
    return (int)(position < buckets.last ? position : buckets.last);
}

// Writes the first key of each of `count` buckets to `starts`, which must be zero. Returns the largest bucket's size.
Size index_keys(const float *keys, Size count, int *starts) {
    Buckets buckets = describe_buckets(keys, count);
    Size largest = 1;
    for (Size key = count - 1; key >= 0; key--)
        starts[find_bucket(buckets, keys[key])] = (int)key;
    for (Size key = 0; key < count; key++) {
        Size size = key + 1 - starts[find_bucket(buckets, keys[key])];
        largest = size > largest ? size : largest;
    }
    return largest;
}

// Writes the row of `values` for each of `size` numbers. `starts` and `largest` come from index_keys.
void look_up(const float *x, Size size, const float *keys, Size count, const int *starts, Size largest,
             const float *values, Size width, float *y) {
    Buckets buckets = describe_buckets(keys, count);
    for (; size > 0; size -= SEARCHES, x += SEARCHES) {
        Size found[SEARCHES], searches = min(size, SEARCHES);
        SCALAR for (Size i = 0; i < searches; i++) found[i] = min(starts[find_bucket(buckets, x[i])], count - largest);
        for (Size left = largest, half = left / 2; half; left -= half, half = left / 2) {
#pragma clang loop vectorize(disable) unroll_count(4)
            for (Size i = 0; i < searches; i++)
                found[i] += __builtin_unpredictable(keys[found[i] + half] <= x[i]) ? half : 0;
        }
        SCALAR for (Size i = 0; i < searches; i++, y += width) {
            const float *row = values + (__builtin_unpredictable(keys[found[i]] == x[i]) ? found[i] : count) * width;
            if (width == 1) *y = *row;
            for (Size column = 0; width > 1 && column < width; column += LANES)
                store(y + column, width - column, load(row + column, width - column));
        }
    }
}
