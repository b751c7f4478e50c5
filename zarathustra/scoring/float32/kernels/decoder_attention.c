// Attention over a cache of keys and values, in which each text names the slot of each of its positions.
//
// A head's values are slots × size. Its keys are blocks × size × LANES, so that a vector holds one term of LANES slots.
#include "decoder.h"
#include "reductions.h"

// Queries of one text and key head are computed together, with one vector of sums each.
#ifdef __AVX512F__
enum { QUERIES = 12 };
#else
enum { QUERIES = 6 };
#endif

typedef struct {
    Size slots, heads, key_heads, size;
} Shape;

// The fields of kernels.Rows and kernels.Cache.
#define CONTEXT                                                                                                        \
    const int *positions, const int *starts, const int *slots, float *keys, float *values, const Shape *shape

typedef struct {
    const float *queries[QUERIES];
    float *results[QUERIES];
    Size lengths[QUERIES]; // the positions that each query sees
    Size count, shortest, longest, size;
    const int *slots;
    const float *keys, *values;
} Group;

INLINE void rotate_head(float *x, Size half, const float *cosines, const float *sines) {
    for (Size i = 0; i < half; i += LANES) {
        Vector first = load(x + i, half - i), second = load(x + half + i, half - i);
        Vector cosine = load(cosines + i, half - i), sine = load(sines + i, half - i);
        store(x + i, half - i, flush(first * cosine - second * sine));
        store(x + half + i, half - i, flush(second * cosine + first * sine));
    }
}

// Rotates the queries and keys of each row of qkv in place, and stores its keys and values in its slot.
void rotate_and_store(float *qkv, const Extent *extent, const float *cosines, const float *sines, CONTEXT) {
    const Size size = shape->size, half = size / 2;
    for (Size row = 0; row < extent->rows; row++, qkv += extent->step) {
        Size position = positions[row], slot = slots[starts[row] + position];
        for (Size head = 0; head < shape->heads + shape->key_heads; head++)
            rotate_head(qkv + head * size, half, cosines + position * half, sines + position * half);
        for (Size head = 0; head < shape->key_heads; head++) {
            const float *key = qkv + (shape->heads + head) * size, *value = key + shape->key_heads * size;
            float *column = keys + (head * shape->slots + slot - slot % LANES) * size + slot % LANES;
            SCALAR for (Size i = 0; i < size; i++) column[i * LANES] = key[i];
            for (Size i = 0; i < size; i += LANES)
                store(values + (head * shape->slots + slot) * size + i, size - i, load(value + i, size - i));
        }
    }
}

// Returns the distance between two queries' scores, which have a margin for whole vectors.
INLINE Size measure_scores(Size length) {
    return (length + (Size)2 * LANES) / LANES * LANES;
}

// Writes the scores of all positions up to the longest, a run of neighbouring slots at a time.
INLINE void compute_scores(int count, const Group *group, float *scores) {
    const Size step = measure_scores(group->longest);
    for (Size position = 0, run = 0; position < group->longest; position += run) {
        Size slot = group->slots[position], lane = slot % LANES;
        Size limit = min(LANES - lane, group->longest - position);
        for (run = 1; run < limit && group->slots[position + run] == slot + run;)
            run++;
        const float *block = group->keys + (slot - lane) * group->size;
        Vector sums[QUERIES];
        UNROLL for (int i = 0; i < count; i++) sums[i] = 0;
        SCALAR for (Size term = 0; term < group->size; term++) {
            Vector key = load(block + term * LANES, LANES);
            UNROLL for (int i = 0; i < count; i++) sums[i] = fused(group->queries[i][term], key, sums[i]);
        }
        UNROLL for (int i = 0; i < count; i++) {
            float *own = scores + i * step + position;
            store(own, LANES, flush(sums[i]));
            if (lane) store(own, LANES, load(own + lane, LANES));
        }
    }
}

// Writes each query's weighted mean of the values. A later position is never multiplied, not even by zero.
INLINE void mix_values(int count, const Group *group, const float *weights, const float *totals) {
    const Size step = measure_scores(group->longest), size = group->size;
    for (Size column = 0; column < size; column += LANES) {
        const float *values = group->values + column;
        Vector sums[QUERIES];
        UNROLL for (int i = 0; i < count; i++) sums[i] = 0;
        SCALAR for (Size position = 0; position < group->shortest; position++) {
            Vector value = load(values + group->slots[position] * size, size - column);
            UNROLL for (int i = 0; i < count; i++) sums[i] = fused(weights[i * step + position], value, sums[i]);
        }
        UNROLL for (int i = 0; i < count; i++) {
            SCALAR for (Size position = group->shortest; position < group->lengths[i]; position++) {
                Vector value = load(values + group->slots[position] * size, size - column);
                sums[i] = fused(weights[i * step + position], value, sums[i]);
            }
            store(group->results[i] + column, size - column, flush(sums[i] * (1 / totals[i])));
        }
    }
}

// Computes a group and empties it. The two loops compile their function for each number of queries.
static void attend_group(Group *group, float scale, float *scores) {
    float totals[QUERIES];
    UNROLL for (int count = 1; count <= QUERIES; count++) {
        if (count == group->count) compute_scores(count, group, scores);
    }
    for (Size i = 0; i < group->count; i++) {
        float *own = scores + i * measure_scores(group->longest);
        totals[i] = exponentiate(own, group->lengths[i], find_largest(own, group->lengths[i]), scale, own);
    }
    UNROLL for (int count = 1; count <= QUERIES; count++) {
        if (count == group->count) mix_values(count, group, scores, totals);
    }
    group->count = 0;
}

INLINE void add_query(Group *group, const float *query, Size length, float *result) {
    group->shortest = group->count ? min(group->shortest, length) : length;
    group->longest = group->count ? max(group->longest, length) : length;
    group->queries[group->count] = query, group->results[group->count] = result;
    group->lengths[group->count++] = length;
}

// Returns the floats of workspace that `attend_cached` needs. No text is longer than the cache.
Size measure_cached_attention(Size slots) {
    return QUERIES * measure_scores(slots);
}

void attend_cached(const float *queries, const Extent *input, CONTEXT, float scale, float *workspace, float *y,
                   const Extent *output) {
    const Size size = shape->size, sharing = shape->heads / shape->key_heads;
    Group group;
    group.count = 0, group.size = size;
    for (Size key_head = 0; key_head < shape->key_heads; key_head++) {
        group.keys = keys + key_head * shape->slots * size, group.values = values + key_head * shape->slots * size;
        for (Size row = 0; row < input->rows; row++) {
            group.slots = slots + starts[row];
            for (Size head = key_head * sharing; head < (key_head + 1) * sharing; head++) {
                const float *query = queries + row * input->step + head * size;
                add_query(&group, query, positions[row] + 1, y + row * output->step + head * size);
                if (group.count == QUERIES) attend_group(&group, scale, workspace);
            }
            bool ends_text = row + 1 == input->rows || starts[row + 1] != starts[row];
            if (ends_text && group.count) attend_group(&group, scale, workspace);
        }
    }
}
