// The op Lookup. The range of the sorted keys is cut into equal buckets, and a binary search starts at a number's
// bucket. Integer keys that lie close together, such as category codes, need no search: a bitmap gives their rank.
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

INLINE void copy_row(const float *row, Size width, float *y) {
    if (width == 1) *y = *row;
    for (Size column = 0; width > 1 && column < width; column += LANES)
        store(y + column, width - column, load(row + column, width - column));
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
            copy_row(values + (__builtin_unpredictable(keys[found[i]] == x[i]) ? found[i] : count) * width, width, y);
        }
    }
}

// Which of 32 consecutive integers are keys, and the number of keys up to the last of these.
typedef struct {
    unsigned bits, end;
} Word;

// Fills a zeroed bitmap that reaches from the first key to one past the last. Returns whether all keys are integers.
Size rank_keys(const float *keys, Size count, Word *bitmap) {
    for (Size key = 0; key < count; key++) {
        if ((float)(int)keys[key] != keys[key]) return 0;
        unsigned bit = (unsigned)((int)keys[key] - (int)keys[0]);
        bitmap[bit / 32] = (Word){bitmap[bit / 32].bits | 1U << bit % 32, (unsigned)key + 1};
    }
    return 1;
}

// Returns the position of the key with this bit, or `count` if there is none.
INLINE Size find_rank(const Word *bitmap, unsigned bit, Size count) {
    unsigned rest = bitmap[bit / 32].bits >> bit % 32;
    Size rank = bitmap[bit / 32].end - (unsigned)__builtin_popcount(rest);
    __asm__("" : "+r"(rank)); // or clang would branch around computing it
    return __builtin_unpredictable(rest & 1U) ? rank : count;
}

// Like look_up, with the bitmap from rank_keys.
void look_up_ranks(const float *x, Size size, const float *keys, Size count, const Word *bitmap, const float *values,
                   Size width, float *y) {
    const float low = keys[0], high = keys[count - 1];
    for (; size > 0; size -= LANES, x += LANES) {
        Vector given = load(x, size);
        Integers codes = __builtin_convertvector(given >= low && given <= high ? given : (Vector)low, Integers);
        union {
            Integers all;
            unsigned lanes[LANES];
        } bits = {(__builtin_convertvector(codes, Vector) == given ? codes : (Integers)((int)high + 1)) - (int)low};
        if (width == 1 && size >= LANES) {
#pragma clang loop vectorize(disable) unroll_count(4)
            for (int i = 0; i < LANES; i++)
                *y++ = values[find_rank(bitmap, bits.lanes[i], count)];
            continue;
        }
        SCALAR for (Size i = 0; i < min(size, LANES); i++, y += width) {
            copy_row(values + find_rank(bitmap, bits.lanes[i], count) * width, width, y);
        }
    }
}
