// Scaled dot-product attention, a block of queries at a time, so that the scores never leave the CPU's caches.
#include "product.h"
#include "reductions.h"

enum { QUERIES = 4 * TILE_ROWS };

typedef struct {
    Size samples, length, keys, heads, key_heads, size, is_causal;
} Shape;

// One query head of one sample, with its packed keys and values.
typedef struct {
    const float *query, *value;
    float *y;
    Packed keys, values;
} Head;

// Returns the floats of workspace that `attend` needs: packed keys, packed values, and the scores of a block.
Size measure_attention(const Shape *shape) {
    return 2 * shape->keys * shape->size + QUERIES * shape->keys + LANES;
}

// Finishes a query whose sums over the first `done` values are in y: adds the values up to `visible`, and normalizes.
INLINE void finish_query(const float *weights, Size done, Size visible, const float *value, const Shape *shape,
                         float total, float *y) {
    for (Size i = 0; i < shape->size; i += LANES) {
        Size count = shape->size - i;
        Vector sum = load(y + i, count);
        for (Size key = done; key < visible; key++)
            sum = fused(weights[key], load(value + key * shape->key_heads * shape->size + i, count), sum);
        store(y + i, count, flush(sum * (1 / total)));
    }
}

// Computes `count` queries from position `first` on. A masked value is never multiplied, not even by zero.
static void attend_block(Head head, const Shape *shape, Size first, Size count, float scale, float *scores) {
    Size step = shape->heads * shape->size, needed = shape->is_causal ? first + count : shape->keys;
    Layout queries = describe_matrix(count, step, shape->size);
    multiply(head.query + first * step, &queries, head.keys, describe_target(0, scores, needed, FLUSH));

    Size together = shape->is_causal ? TILE_ROWS : QUERIES;
    for (Size tile = 0; tile < count; tile += together) {
        Size rows = min(together, count - tile), common = shape->is_causal ? first + tile + 1 : shape->keys;
        float totals[QUERIES], *weights = scores + tile * needed, *y = head.y + (first + tile) * step;
        for (Size row = 0; row < rows; row++) {
            Size visible = common + shape->is_causal * row;
            float *own = weights + row * needed;
            totals[row] = exponentiate(own, visible, find_largest(own, visible), scale, own);
        }
        Layout layout = describe_matrix(rows, needed, common);
        multiply(weights, &layout, head.values, (Target){0, y, step, shape->size, UNFINISHED, INFINITE});
        for (Size row = 0; row < rows; row++) {
            Size visible = common + shape->is_causal * row;
            finish_query(weights + row * needed, common, visible, head.value, shape, totals[row], y + row * step);
        }
    }
}

// query and y are samples × length × heads × size; key and value are samples × keys × key_heads × size.
void attend(const float *query, const float *key, const float *value, const Shape *shape, float scale, float *workspace,
            float *y) {
    Size size = shape->size, keys = shape->keys, key_step = shape->key_heads * size;
    Size sharing = shape->heads / shape->key_heads;
    float *key_panels = workspace, *value_panels = key_panels + keys * size;
    float *scores = value_panels + keys * size + LANES;
    store(scores - LANES, LANES, 0); // leftovers could be denormal, and slow down the unused lanes
    for (Size sample = 0; sample < shape->samples; sample++) {
        for (Size number = 0; number < shape->heads; number++) {
            Size own = (sample * shape->length * shape->heads + number) * size;
            Size shared = sample * keys * key_step + number / sharing * size;
            if (number % sharing == 0) {
                pack(key + shared, size, 1, keys, key_step, key_panels);
                pack(value + shared, keys, key_step, size, 1, value_panels);
            }
            Head head = {query + own, value + shared, y + own, {key_panels, size, keys}, {value_panels, keys, size}};
            for (Size first = 0; first < shape->length; first += QUERIES)
                attend_block(head, shape, first, min(QUERIES, shape->length - first), scale, scores);
        }
    }
}
